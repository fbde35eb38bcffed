/** The command line of `npm run bench`. See `README.md` for the options. */
import { mkdirSync, mkdtempSync, readdirSync } from 'node:fs'
import { join, matchesGlob } from 'node:path'
import { parseArgs } from 'node:util'
import { benchmarks } from './benchmarks.ts'
import type { Benchmark } from './method/benchmark.ts'
import { enableProfiling } from './method/child.ts'
import { describeTargets } from './method/page.ts'
import { ROOT } from './method/paths.ts'
import { installPeers } from './method/peers.ts'
import { renderText, toJson } from './method/report.ts'
import { saveRun } from './method/results.ts'
import { runRounds, selectSubjects } from './method/rounds.ts'
import { acceptanceTargets, targets } from './targets.ts'
import { describeWaits } from './waits/page.ts'

const ROUNDS = 5
const ROUNDS_MAX = 100
const USAGE =
  'Usage: npm run bench -- NAME... [--acceptance] [--only TEXT]... [--rounds N] [--json] [--save] [--profile]'

const options = parseOptionsOrExit()
const verdicts: string[] = []
for (const [name, benchmark] of options.selected) {
  try {
    await runBenchmark(name, benchmark)
  } catch (error) {
    // Continue, so that one failure does not cost the results of the other benchmarks.
    console.error(error)
    process.exitCode = 1
  }
}
if (options.selected.length > 1 && !options.json)
  console.log(`All targets:\n${verdicts.join('\n')}`)

async function runBenchmark(name: string, benchmark: Benchmark): Promise<void> {
  if (benchmark.usesPeers) installPeers()
  const profileDir = options.profile ? createProfileDir(name) : undefined
  if (profileDir !== undefined) enableProfiling(profileDir)
  const run = await runRounds(benchmark, options.rounds ?? benchmark.rounds ?? ROUNDS, (line) =>
    console.error(`${Math.round(process.uptime())} s, ${name}: ${line}`),
  )
  console.log(
    `\n${name}: ${benchmark.description}\nA ratio above 1 is better than the reference.\n`,
  )
  console.log(`${renderText(run)}\n`)
  const ownTargets = targets.filter((target) => target.benchmark === name)
  const lines = [...describeTargets(ownTargets, run), ...describeWaits(name, run)]
  for (const line of lines) console.log(line)
  verdicts.push(...lines)
  if (profileDir !== undefined) {
    const files = readdirSync(profileDir).toSorted()
    if (files.length === 0) throw new Error(`The ${name} benchmark does not support --profile.`)
    for (const file of files) console.error(`wrote ${join(profileDir, file)}`)
  }
  if (options.save) saveRun(name, run)
  if (options.json) console.log(JSON.stringify(toJson(name, run)))
}

function createProfileDir(name: string): string {
  const parent = join(ROOT, '.holdfast', 'profiles')
  mkdirSync(parent, { recursive: true })
  return mkdtempSync(join(parent, `${name.replaceAll('/', '-')}-`))
}

function parseOptionsOrExit(): ReturnType<typeof parseOptions> {
  try {
    return parseOptions()
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

function parseOptions() {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
      acceptance: { type: 'boolean', default: false },
      only: { type: 'string', multiple: true, default: [] },
      rounds: { type: 'string' },
      json: { type: 'boolean', default: false },
      save: { type: 'boolean', default: false },
      profile: { type: 'boolean', default: false },
    },
  })
  const rounds = values.rounds === undefined ? undefined : Number(values.rounds)
  if (rounds !== undefined && (!Number.isInteger(rounds) || rounds < 1 || rounds > ROUNDS_MAX)) {
    throw new Error(`--rounds must be an integer from 1 to ${ROUNDS_MAX}, not '${values.rounds}'.`)
  }
  if (values.acceptance && values.only.length > 0) {
    throw new Error('--acceptance selects the subjects, so it cannot be combined with --only.')
  }
  if (
    values.save &&
    (values.acceptance || values.only.length > 0 || values.profile || (rounds ?? ROUNDS) < ROUNDS)
  ) {
    throw new Error(
      `--save cannot be combined with --acceptance, --only, --profile or --rounds below ${ROUNDS}.`,
    )
  }
  const allNames = [...benchmarks.keys()].filter(
    (name) => !values.acceptance || listAcceptanceSubjects(name).length > 0,
  )
  const names = (positionals.length === 0 ? ['all'] : positionals).flatMap((pattern) => {
    const matches = allNames.filter(
      (name) => pattern === 'all' || name.startsWith(`${pattern}/`) || matchesGlob(name, pattern),
    )
    return matches.length > 0 ? matches : pattern
  })
  const selected = names.map((name) => {
    const benchmark = benchmarks.get(name)
    if (benchmark === undefined || !allNames.includes(name)) {
      throw new Error(`Unknown benchmark '${name}'. Benchmarks: ${allNames.join(', ')}.`)
    }
    const filters = values.acceptance ? listAcceptanceSubjects(name) : values.only
    return [name, selectSubjects(benchmark, filters)] as const
  })
  return { ...values, rounds, selected }
}

function listAcceptanceSubjects(name: string): readonly string[] {
  return acceptanceTargets
    .filter(({ benchmark }) => benchmark === name)
    .flatMap(({ subject, reference }) =>
      typeof reference === 'object' ? [subject, reference.subject] : [subject],
    )
}
