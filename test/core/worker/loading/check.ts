/**
 * Checks which features `program.ts` loads. It runs on the sources, and in `npm run test:package` on the bundle.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { freePorts } from '../../../support/free-ports.ts'
import { COMPILE_CACHE } from '../../../support/node-options.ts'

const ALWAYS_LOADED = ['jobs', 'loader', 'usage', 'workflows']

/** `nodeArguments` ends with the path of the program. */
export async function checkLoadedFeatures(
  nodeArguments: readonly string[],
  DATABASE_URL: string,
): Promise<void> {
  const run = async (kind: string): Promise<{ features: readonly string[]; metrics: string }> => {
    const env = {
      ...COMPILE_CACHE,
      DATABASE_URL,
      PORT: '0',
      HOLDFAST_ADMIN_PORT: '0',
      HOLDFAST_ADMIN_TOKEN: 't'.repeat(32),
      HOLDFAST_METRICS_PORT: String(await freePorts(1)),
    }
    const options = { env, timeout: 120_000 }
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [...nodeArguments, kind],
      options,
    )
    const report: { folders: string[]; metrics: string; leaders: unknown } = JSON.parse(stdout)
    assert.deepEqual(
      report.leaders,
      [],
      'An operator action of a feature that was not loaded works.',
    )
    assert.deepEqual(
      report.folders.filter((each) => each.startsWith('console')),
      [],
    )
    const features = report.folders.flatMap((each) => /(?<=^features\/)[^/]+/.exec(each) ?? [])
    return { features: [...new Set(features)].toSorted(), metrics: report.metrics }
  }

  assert.deepEqual((await run('worker')).features, ALWAYS_LOADED)
  assert.deepEqual((await run('service')).features, ALWAYS_LOADED)
  const { features, metrics } = await run('streams')
  assert.deepEqual(features, ['event-sourcing', ...ALWAYS_LOADED])
  assert.match(metrics, /stream="account"/)
  // The next release no longer declares the stream, but its tables exist.
  assert.deepEqual((await run('service')).features, features)
}
