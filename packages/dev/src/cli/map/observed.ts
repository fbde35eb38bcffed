/**
 * Loads observed traffic for the map, from the logs of a running system or from a simulation.
 */
import { readFile } from 'node:fs/promises'
import { openPgliteMemory } from '../../pglite/index.ts'
import { HoldfastError, type System, print } from 'holdfast/internal'
import { type AnyTelemetryEvent, type Observation, TelemetryAggregator } from '../../map/index.ts'
import { observeSimulation } from '../../sim/index.ts'
import { loadTarget } from '../sim/load-target.ts'

/**
 * Aggregates the telemetry events in log files written by `holdfast dev`, which have one JSON
 * object per line.
 */
export async function observeLogs(files: readonly string[]): Promise<Observation> {
  const aggregator = new TelemetryAggregator()
  for (const file of files) {
    // Read one file at a time, so that only one has to fit in memory.
    const lines = (await readLog(file)).split('\n').filter((line) => line !== '')
    const events = lines.flatMap((line) => parseEvent(line) ?? [])
    if (lines.length > 0 && events.length === 0) {
      throw new HoldfastError('HF_USAGE', {
        detail: `${file} has ${lines.length} lines, but none of them is a Holdfast telemetry event`,
        fix: `${LOG_FILE_FIX} For OpenTelemetry traces, use --from-otlp.`,
      })
    }
    for (const event of events) aggregator.record(event)
  }
  return aggregator.observation()
}

const LOG_FILE_FIX = 'Pass a log written by a running system, such as .holdfast/logs/orders.jsonl.'

async function readLog(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (cause) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be read`,
      fix: LOG_FILE_FIX,
      cause,
    })
  }
}

/**
 * Parses one line. Returns `undefined` if it is not an event, for example because a crash truncated
 * it.
 */
function parseEvent(line: string): AnyTelemetryEvent | undefined {
  try {
    const value: unknown = JSON.parse(line)
    if (typeof value !== 'object' || value === null) return undefined
    // In a log line, `type` can be a handler's field. `holdfast dev --json` prints bare events.
    const type: unknown = Reflect.get(value, 'msg' in value ? 'event_type' : 'type')
    return typeof type === 'string' ? { ...value, type } : undefined
  } catch {
    return undefined
  }
}

/**
 * Aggregates the telemetry events of simulated runs. Violations produce a warning, because those
 * runs are included in the map.
 */
export async function observeSimulatedRuns(
  folder: string,
  system: System,
  seeds: number,
): Promise<Observation> {
  const { scenario } = await loadTarget(folder)
  const options = { ...scenario, seeds, postgres: openPgliteMemory }
  const { observation, result } = await observeSimulation(system, options)
  const { violations } = result
  if (violations.length > 0) {
    const seed = violations[0]?.seed ?? 0
    print(
      `${violations.length} of ${result.seeds} seeds failed. To see the first failure, run \`holdfast replay ${seed} ${folder}\`.`,
      process.stderr,
    )
  }
  return observation
}
