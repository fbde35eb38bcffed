/**
 * `npm run bench -- NAME … [--only TEXT …] [--full] [--json] [--save] [--rounds N] [--runs N]`: measures, and
 * says what it found.
 *
 * `all`, or no name, means every bench. With `--json` the last line of the output is one object for the
 * last bench that was named. With `--save` the results go to `bench/results` and `docs/performance.md` is
 * written anew. With `--runs` each bench is run so often, and it is said how far its ratios agree. With
 * `--only`, once or more, those subjects alone are measured whose name holds one of the texts. With `--full`
 * every measure is shown, in a table of its own with its spread. With `--rounds` there are so many, and not as many as
 * are needed.
 */
import { parseArgs } from 'node:util'
import type { Bench } from './method/bench.ts'
import { agreementOf } from './method/agree.ts'
import { countOf } from './method/count.ts'
import { lineOf } from './method/line.ts'
import { save } from './method/result.ts'
import type { Report } from './method/report.ts'
import { runOf } from './method/run.ts'
import { subset } from './method/subset.ts'
import { agreementText } from './method/text.ts'
import { fullText, textOf } from './method/terminal.ts'
import { benches } from './benches.ts'

const ROUNDS_MAX = 101
const RUNS_MAX = 10

const USAGE =
  'npm run bench -- NAME … [--only TEXT …] [--full] [--json] [--save] [--rounds N] [--runs N]'

const { positionals, values } = asked()

const isAll = positionals.length === 0 || positionals.includes('all')
const named = isAll ? [...benches.keys()] : positionals

try {
  const unknown = named.filter((name) => !benches.has(name))
  if (unknown.length > 0) {
    const known = [...benches.keys()].join(', ')
    throw new RangeError(`no bench is called ${unknown.join(', ')}; there are ${known}`)
  }
  if (values.save && values.only.length > 0) {
    throw new RangeError('--save keeps a whole bench, and --only measures a part of it')
  }
  const runs = countOf('--runs', { text: values.runs, otherwise: 1, max: RUNS_MAX })
  const rounds = countOf('--rounds', { text: values.rounds, otherwise: 0, max: ROUNDS_MAX })
  await all({ runs, rounds })
} catch (error) {
  if (!(error instanceof RangeError)) throw error
  console.error(error.message)
  process.exitCode = 2
}

/** What was asked for, or a word about how to ask. */
function asked() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        json: { type: 'boolean', default: false },
        full: { type: 'boolean', default: false },
        save: { type: 'boolean', default: false },
        rounds: { type: 'string' },
        runs: { type: 'string' },
        only: { type: 'string', multiple: true, default: [] },
      },
    })
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n${USAGE}`)
    return process.exit(2)
  }
}

interface Often {
  readonly runs: number
  /** 0 means as many as are needed. */
  readonly rounds: number
}

/** Each bench that was named; what took minutes is not lost where another one fails. */
async function all(often: Often): Promise<void> {
  let last: Report | undefined
  for (const name of named) {
    last = undefined
    try {
      // oxlint-disable-next-line no-await-in-loop -- two benches at once would measure each other.
      last = await repeated(name, often)
      if (values.save) console.error(`wrote ${save(last).join(', ')}`)
    } catch (error) {
      // What could not be saved took minutes, too.
      if (last !== undefined) console.error(JSON.stringify(last))
      last = undefined
      console.error(error)
      process.exitCode = 1
    }
  }
  if (values.json && last !== undefined) console.log(JSON.stringify(lineOf(last)))
}

/** The last of the runs, with how far all of them agree. */
async function repeated(name: string, often: Often): Promise<Report> {
  const whole = await benches.get(name)?.()
  if (whole === undefined) throw new Error('a name that was looked up has a bench')
  // What the subjects have in common may take minutes to make, and so outlasts a run.
  await using shared = new AsyncDisposableStack()
  shared.defer(async () => whole.close?.())
  const reports = await measured({ ...whole, close: async () => {} }, often)
  const [last] = reports.slice(-1)
  if (last === undefined) throw new Error('there is at least one run')
  if (reports.length === 1) return last
  const agreement = agreementOf(reports)
  console.log(`${name}: ${agreementText(agreement)}\n`)
  for (const line of agreement.unsteady) console.log(`unsteady  ${line}`)
  return { ...last, agreement }
}

async function measured(whole: Bench, { runs, rounds }: Often): Promise<readonly Report[]> {
  const bench = subset(whole, values.only)
  const reports: Report[] = []
  while (reports.length < runs) {
    // oxlint-disable-next-line no-await-in-loop -- as above.
    const found = await runOf(bench, rounds || undefined)
    console.log(values.full ? fullText(found) : textOf(found))
    reports.push(found)
  }
  return reports
}
