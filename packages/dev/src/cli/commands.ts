/**
 * `holdfast-dev/cli`: the development commands that the `holdfast` command loads when this package is installed.
 *
 * Each command imports its implementation only when it runs, so `dev` does not wait for the simulator to load.
 */
import type { Command } from 'commander'
import { addFrameworkFolder, FOLDER, WITH_JSON } from 'holdfast/internal'

addFrameworkFolder(new URL('..', import.meta.url))

const SUBJECT = [
  '[path]',
  'folder with a system.ts, or any program with a .sim.ts beside it',
  '.',
] as const
const DEV_SETTINGS = `
Environment:
  PORT          public port (default: 4000); the services listen on those after it
  DATABASE_URL  PostgreSQL server, instead of embedded databases
  HOLDFAST_DIR  where databases and logs are kept (default: .holdfast)

All settings: docs/reference/configuration.md`
const HISTORY_FORMAT = `
A register holds null before the first write, a key of kv an empty text.

jepsen-register, from jepsen.log or history.txt:
  INFO  jepsen.util - 3 :invoke :cas [1 4]
kv:
  {:process 2, :type :invoke, :f :append, :key "0", :value "x"}
A history in JSON has one operation a line; without "return" nobody knows whether it happened:
  {"process":"a","call":0,"return":3,"input":{"f":"write","key":"x","value":1}}
  {"process":"b","call":1,"return":5,"input":{"f":"read","key":"x"},"output":1}
  {"process":"c","call":2,"input":{"f":"cas","key":"x","expected":1,"value":2}}
Operations are read, write and cas, or get, put and append.`

/** Adds the development commands to the command line. */
export function addCommands(cli: Command): void {
  cli
    .command('dev')
    .description('run all services of a system, with embedded databases unless DATABASE_URL is set')
    .argument(...FOLDER)
    .option(...WITH_JSON)
    .addHelpText('after', DEV_SETTINGS)
    .action(async (folder, options) => (await import('./dev/dev.ts')).dev(folder, options))
  breaking(cli)
  drawing(cli)
}

function breaking(cli: Command): void {
  cli
    .command('sim')
    .description('hunt for failures: run the services in simulated worlds, one for each seed')
    .argument(...SUBJECT)
    .option('--seeds <count>', 'how many seeds to try', '100')
    .option('--first <seed>', 'the first seed: 1 if absent, and any for a hunt')
    .option('--workers <count>', 'processes to run them in; as many as there are cores if absent')
    .option('--mode <name>', 'random, crash-everywhere or partition-everywhere', 'random')
    .option('--with <version>', 'run an older version beside this one: git:main, git:v1.2')
    .option('--hunt <duration>', 'try new seeds for so long, such as 10m; Ctrl-C ends it')
    .option('--repeat <count>', 'run the first seed so often, in several processes, and compare')
    .option(...WITH_JSON)
    .action(async (folder, options) =>
      (await import('./sim/run-and-exit.ts')).runAndExit(options, async () =>
        (await import('./sim/sim.ts')).sim(folder, options),
      ),
    )
  cli
    .command('replay')
    .description('run one seed again, or the token of a shrunk one, and print every step')
    .argument('<seed>')
    .argument(...SUBJECT)
    .option('--with <version>', 'the older version that took part, such as git:main')
    .option(...WITH_JSON)
    .action(async (seed, folder, options) =>
      (await import('./sim/run-and-exit.ts')).runAndExit(options, async () =>
        (await import('./sim/replay.ts')).replay(seed, folder, options),
      ),
    )
  cli
    .command('check')
    .description('judge the history of a run')
    .command('linearizable')
    .description('exit 0: linearizable, 1: not, with the part that shows it, 2: unknown')
    .argument('<file>', 'a history')
    .requiredOption('--format <name>', 'jepsen-register, kv, or json: one operation a line')
    .option('--steps <count>', 'give up after so many steps')
    .option('--megabytes <count>', 'give up beyond so much memory')
    .option(...WITH_JSON)
    .addHelpText('after', HISTORY_FORMAT)
    .action(async (file, options) =>
      (await import('./check.ts')).checkLinearizability(file, options),
    )
}

function drawing(cli: Command): void {
  cli
    .command('map')
    .description('draw the system with its numbers; exit with 1 if it is over a limit')
    .argument(...FOLDER)
    .option(...WITH_JSON)
    .option('--mermaid', 'print a Mermaid flowchart')
    .option('--svg <file>', 'write a drawing')
    .option('--diff <revision>', 'print what differs since a git revision, for a pull request')
    .option(
      '--from-otlp <file>',
      'draw any system from an export of its traces; reads no system.ts',
    )
    .option('--team <name>', 'draw the services of one team, and whom they have to do with')
    .option('--observed <files...>', 'logs of a running system, to draw beside what is declared')
    .option('--simulate <seeds>', 'draw what so many hostile worlds show beside what is declared')
    .option('--assume <percent...>', 'how often parts are up: 99.9, or provider=99.5')
    .option('--rate <count>', 'requests a second on each way in')
    .option('--capacity <count...>', 'requests a second that a service can answer: orders=200')
    .option('--instances <count...>', 'processes of a service: orders=4')
    .option('--max-amplification <count>', 'requests that one request may become')
    .option('--max-latency <duration>', 'longest wait for neighbours on a path, such as 2s')
    .option('--max-depth <count>', 'calls that may stand on each other')
    .option('--require-availability <percent>', 'least availability of a path, such as 99.9')
    .action(async (folder, options) => (await import('./map/map.ts')).map(folder, options))
  cli
    .command('explain')
    .description('what happens to a call over an edge, with every number and who chose it')
    .argument('<edge>', "such as 'orders>payments' or 'orders>payments.authorize'")
    .argument(...FOLDER)
    .option(...WITH_JSON)
    .action(async (edge, folder, options) =>
      (await import('./explain.ts')).explainEdge(edge, folder, options),
    )
  cli
    .command('contracts')
    .description('say what changed contracts break, and whom; exit with 1 if somebody notices')
    .argument(...FOLDER)
    .requiredOption('--diff <revision>', 'the git revision that others still run')
    .option(...WITH_JSON)
    .action(async (folder, options) => (await import('./contracts.ts')).contracts(folder, options))
  exporting(cli.command('export').description('contracts in the languages of other tools'))
  importing(cli.command('import').description('contracts from the documents of others'))
}

function exporting(cli: Command): void {
  cli
    .command('openapi')
    .description('OpenAPI 3.1: what can be asked for')
    .argument(...FOLDER)
    .action(async (folder) => (await import('./export.ts')).exportDocument('openapi', folder))
  cli
    .command('asyncapi')
    .description('AsyncAPI 3: what is told')
    .argument(...FOLDER)
    .action(async (folder) => (await import('./export.ts')).exportDocument('asyncapi', folder))
  cli
    .command('client')
    .description('a typed client of one service over fetch, as one TypeScript file')
    .argument('<service>', 'its name')
    .argument(...FOLDER)
    .action(async (service, folder) => (await import('./export.ts')).exportClient(service, folder))
}

function importing(cli: Command): void {
  cli
    .command('openapi')
    .description('the contract of a foreign service, from its OpenAPI 3.1 document in JSON')
    .argument('<file>', 'the document')
    .option('--name <name>', 'of the contract; that of the file if absent')
    .action(async (file, options) => (await import('./import.ts')).importOpenApi(file, options))
}
