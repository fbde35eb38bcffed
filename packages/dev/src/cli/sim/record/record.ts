/**
 * Implements `holdfast sim record`, which saves requests from a HAR file or from a running command.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { HoldfastError, loadSystem, paint, print } from 'holdfast/internal'
import { convertHar, listSecretFields, readDocument, readText } from '../../../sim/index.ts'
import { RECORDING_SUFFIX } from '../load-target.ts'

const CAPTURE = new URL(`./capture${extname(import.meta.url)}`, import.meta.url)

/** Writes `NAME.recording.json`. @throws HF_USAGE (effect none) if it exists, or there is nothing to record. */
export async function record(
  name: string,
  [source = '', ...args]: readonly string[],
): Promise<void> {
  const target = name + RECORDING_SUFFIX
  if (existsSync(target))
    throw new HoldfastError('HF_USAGE', {
      detail: `${target} already exists`,
      fix: 'Choose another name, or delete the file.',
    })
  const isDeclared = ['ts', 'js', 'mjs'].some((extension) => existsSync(`system.${extension}`))
  const system = isDeclared ? await loadSystem('.') : undefined
  const isFile = source.endsWith('.har') && args.length === 0
  const { requests, skipped } = convertHar(
    await (isFile ? readDocument(source) : capture(source, args)),
    source,
    system,
  )
  for (const [reason, all] of Map.groupBy(skipped, String))
    print(`${paint('yellow', 'left out')}  ${all.length}× ${reason}`)
  if (requests.length === 0) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${source} has no request that can be recorded`,
      fix: 'A command must start, without an error, a Node.js server that receives requests on a port. Tests that call `inject` or `app.request` send none.',
    })
  }
  await writeFile(target, `${JSON.stringify({ requests }, undefined, 2)}\n`, { flag: 'wx' })
  print(
    `Wrote ${requests.length} requests to ${target}, without the passwords, tokens and cookies that were recognized.`,
  )
  const failed = requests.filter(({ succeeds }) => succeeds === false).length
  if (failed > 0) print(`${paint('yellow', '!')} ${failed} of them did not succeed`)
  const secrets = listSecretFields(requests)
  if (secrets.length > 0)
    print(
      `These fields became {{secret}}: ${secrets.join(', ')}. Unless the system issues such a value, edit it or set it in \`generate.fields\`.`,
    )
  print(
    'Check it for other private data before you commit it. `holdfast sim` uses it if the scenario has no workload.',
  )
}

/** Runs a command until it ends, and returns what its servers handled as a HAR document. */
async function capture(command: string, args: readonly string[]): Promise<unknown> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-record-'))
  const file = join(folder, 'entries.jsonl')
  await writeFile(file, '')
  const env = {
    ...process.env,
    HOLDFAST_RECORD_FILE: file,
    NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=${CAPTURE.href}`,
  }
  const child = spawn(command, args, { env, stdio: 'inherit' })
  // Ctrl-C reaches the command too. This process stays, to write the recording and delete the credentials.
  const onSignal = (signal: NodeJS.Signals): void =>
    void (signal === 'SIGINT' || child.kill(signal))
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal)
  try {
    const [code] = await once(child, 'exit').catch((cause: unknown) => {
      throw new HoldfastError('HF_USAGE', {
        detail: `${command} is neither a HAR file nor a command`,
        cause,
      })
    })
    if (code) print(`${paint('yellow', '!')} ${command} exited with code ${code}`)
    const lines = (await readText(file)).split('\n').slice(0, -1)
    return { log: { entries: lines.map((line) => JSON.parse(line)) } }
  } finally {
    process.off('SIGINT', onSignal).off('SIGTERM', onSignal)
    await rm(folder, { recursive: true })
  }
}
