/**
 * `holdfast-dev/cli`: the development commands that the `holdfast` command loads when this package
 * is installed.
 *
 * Each command imports its implementation only when it runs, so `dev` does not wait for the
 * simulator to load.
 */
import { dirname } from 'node:path'
import type { Command } from 'commander'
import {
  addFrameworkFolder,
  FOLDER_ARGUMENT,
  JSON_OPTION,
  addConsoleCommand,
  HoldfastError,
  runDatabaseConsole,
} from 'holdfast/internal'
import { assertPlatformRuns } from '../platform/index.ts'
import { parseAppUrl } from './dev/target.ts'

addFrameworkFolder(dirname(import.meta.dirname))

const TARGET_ARGUMENT = [
  '[path]',
  'folder with a system.ts, or a program with a .sim.ts file next to it',
  '.',
] as const
const DEV_SETTINGS = `
Environment:
  PORT          public port (default: 4000); services follow in alphabetical order
  DATABASE_URL  PostgreSQL server, instead of embedded databases
  HOLDFAST_DIR  directory for databases, certificates and logs (default: .holdfast)

Variables that are not set are read from .env, next to system.ts or in the working directory.
All settings: node_modules/holdfast-dev/docs/reference/configuration.md`

function assertIsSupported(command: string): void {
  if (command === 'dev') assertPlatformRuns('the development server')
  if (command === 'sim' || command === 'replay') assertPlatformRuns('the simulator')
  if (command === 'incident') assertPlatformRuns('the console')
}

/** Adds the development commands to the command line. */
export function addCommands(cli: Command): void {
  cli.hook('preSubcommand', (_, command) => assertIsSupported(command.name()))
  cli.commandsGroup('develop')
  cli
    .command('dev')
    .summary('run the system locally, with embedded databases and the console')
    .description('run all services of a system, with embedded databases unless DATABASE_URL is set')
    .argument(
      '[path]',
      'folder that contains system.ts, or an application that mounts a system',
      '.',
    )
    .argument('[args...]', 'arguments for the application; put -- before its options')
    .option(
      '--app-url <url>',
      'where the application serves the routes, with their prefix',
      parseAppUrl,
    )
    .option(...JSON_OPTION)
    .option('--quiet', 'keep calls, events and log lines out of the terminal')
    .option('--no-watch', 'do not restart when a source file, a migration or .env changes')
    .option('--no-open', 'do not open the console in a browser')
    .option('--no-console', 'do not serve the web console, which the operator commands also need')
    .option('--console-port <port>', 'port of the console (default: 4900, or any free port)')
    .addHelpText('after', DEV_SETTINGS)
    .action(async (path, args, options) =>
      (await import('./dev/run.ts')).runDev(path, args, options),
    )
  addDatabaseCommands(cli)
  cli
    .command('certs')
    .description('issue development certificates for mutual TLS, and print the settings for them')
    .argument(...FOLDER_ARGUMENT)
    .option('--client <names...>', 'also issue certificates for programs that are not services')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await import('./certs/certs.ts')).certs(folder, options))
  cli
    .command('token')
    .description('print a token for a user, which `holdfast dev` accepts')
    .argument('<user>', 'the `sub` claim')
    .argument(...FOLDER_ARGUMENT)
    .option('--claims <json>', 'further claims, such as \'{"org":"acme"}\'')
    .action(async (user, folder, options) =>
      (await import('./token.ts')).token(user, folder, options),
    )
  cli.commandsGroup('test')
  addTestingCommands(cli)
  cli.commandsGroup('analyze')
  addAnalysisCommands(cli)
  cli.commandsGroup('operate')
  addConsoleCommands(cli)
}

function addDatabaseCommands(cli: Command): void {
  const db = cli.command('db').description('work with the embedded databases of `holdfast dev`')
  db.command('url')
    .description('print the URL with which psql or another client connects, including its password')
    .argument('[database]', 'a service, or service__shard (default: the only database)')
    .action(async (name) => (await import('./db/db.ts')).printUrl(name))
  db.command('seed')
    .description('run a script or an SQL file against the running `holdfast dev`')
    .argument('[file]', 'a script, which receives HOLDFAST_DEV_URL, or a .sql file', 'seed.ts')
    .option('--database <name>', 'where an SQL file runs (default: the only database)')
    .action(async (file, options) => (await import('./db/db.ts')).seed(file, options))
  db.command('run')
    .description('run an application with an embedded database as DATABASE_URL, unless that is set')
    .argument('<file>', 'the file that starts the application')
    .argument('[args...]', 'arguments for the application; put -- before its options')
    .action(async (file, args) => (await import('./db/run.ts')).run(file, args))
  db.command('reset')
    .description('delete all embedded databases and the state of the stubs')
    .option('--yes', 'delete them; without it, only list them')
    .action(async (options) => (await import('./db/db.ts')).reset(options))
}

const INSTANCE_OPTION = [
  '--instance <url>',
  'admin port of an instance, or dns+http://name:port for all addresses of a name (repeatable)',
  (url: string, earlier: readonly string[] | undefined): string[] => [...(earlier ?? []), url],
] as const
const STORAGE_OPTION = ['--storage <file>', 'SQLite file (default: in .holdfast/console)'] as const
const PLAINTEXT_OPTION = [
  '--allow-plaintext',
  'send the token over http to other machines',
] as const
const ADMIN_SETTINGS = `
Environment:
  HOLDFAST_ADMIN_TOKEN       a read-write token that the instances accept
  HOLDFAST_ADMIN_READ_TOKEN  a read-only token

Guide: node_modules/holdfast-dev/docs/library/console.md`

function addConsoleCommands(cli: Command): void {
  addConsoleCommand(cli)
    .description(
      'serve the web console for the database of DATABASE_URL, or with --instance for running instances',
    )
    .argument(...FOLDER_ARGUMENT)
    .option(...INSTANCE_OPTION)
    .option('--public-origin <url>', 'origin to which the API explorer sends requests')
    .option(...STORAGE_OPTION)
    .option(...PLAINTEXT_OPTION)
    .addHelpText('after', ADMIN_SETTINGS)
    .action(async (folder, options) => {
      if (options.instance !== undefined) {
        assertPlatformRuns('the console')
        return (await import('./console/console.ts')).runConsole(folder, options)
      }
      if (folder === '.' && !(options.publicOrigin ?? options.storage ?? options.allowPlaintext))
        return runDatabaseConsole(options)
      throw new HoldfastError('HF_USAGE', {
        detail: 'a folder, --public-origin, --storage and --allow-plaintext need --instance',
        fix: 'To open the database of DATABASE_URL, leave them out.',
      })
    })
  cli
    .command('incident')
    .description('write the draft of a post-mortem, with a timeline, in Markdown')
    .argument(...FOLDER_ARGUMENT)
    .option('--since <time>', 'a duration such as 2h, or a time such as 2026-03-01T14:00:00Z', '1h')
    .option('--until <time>', 'the end of the period (default: now)')
    .option(...INSTANCE_OPTION)
    .option(...STORAGE_OPTION)
    .option(...PLAINTEXT_OPTION)
    .option('--output <file>', 'write to a file instead of standard output')
    .addHelpText('after', ADMIN_SETTINGS)
    .action(async (folder, options) =>
      (await import('./console/incident.ts')).incident(folder, options),
    )
}

function addSimCommand(cli: Command): void {
  const sim = cli
    .command('sim')
    .summary('search for bugs by simulating the system with injected faults')
    .description(
      'sweep the flows of a scenario with each disturbance, and run its workload with random faults',
    )
    .argument(...TARGET_ARGUMENT)
    .option('--flow <text>', 'sweep only the flows whose names contain this text')
    .option('--seeds <count>', 'number of seeds to run (default: 100)')
    .option('--seed <seed>', 'first seed (default: 1, or random with --duration)')
    .option('--workers <count>', 'number of worker processes (default: one per CPU core)')
    .option(
      '--database <engine>',
      'pglite, or postgres for a temporary real server (default: postgres if it is installed)',
    )
    .option('--keep-going', 'go on after the first seed that fails')
    .option(
      '--strict',
      'also fail if the sweep has not checked something, such as an operation that never succeeded',
    )
    .option('--coverage', 'list the outcomes, the injected faults and what was not covered')
    .option(
      '--previous-version <version>',
      'run a previous version alongside this one, such as git:main',
    )
    .option('--duration <duration>', 'run new seeds for this long, such as 10m; Ctrl-C stops early')
    .option(
      '--check-determinism <count>',
      'run the first seed this many times and compare the traces',
    )
    .option(...JSON_OPTION)
    .action(async (folder, options) =>
      (await import('./sim/run-and-exit.ts')).runAndExit(options, async () =>
        (await import('./sim/sim.ts')).sim(folder, options),
      ),
    )

  sim
    .command('init')
    .description('inspect a project and write its first scenario')
    .argument('[path]', "the project's folder, or the file that starts its server", '.')
    .action(async (path) => (await import('./sim/init/init.ts')).init(path))
}

function addTestingCommands(cli: Command): void {
  addSimCommand(cli)
  cli
    .command('replay')
    .description('rerun a seed or a repro token, and print every step')
    .argument('<seed>')
    .argument(...TARGET_ARGUMENT)
    .option(
      '--previous-version <version>',
      'previous version used in the original run, such as git:main',
    )
    .option(...JSON_OPTION)
    .action(async (seed, folder, options) =>
      (await import('./sim/run-and-exit.ts')).runAndExit(options, async () =>
        (await import('./sim/replay.ts')).replay(seed, folder, options),
      ),
    )
  cli
    .command('conform')
    .description(
      'check a running service in any language against its contract and the wire protocol',
    )
    .argument('<url>', "origin of the service's internal port, which receives real writes")
    .argument(...FOLDER_ARGUMENT)
    .option('--service <name>', 'use NAME.conform.ts (default: the only such file)')
    .option(
      '--skip <names...>',
      'rules or operations to leave out, or pairs such as orders.place:reused-key',
    )
    .option('--yes', 'confirm the writes to an address that is not local')
    .option(...JSON_OPTION)
    .action(async (url, folder, options) =>
      (await import('./conform/conform.ts')).conformAndExit(url, folder, options),
    )
}

function addAnalysisCommands(cli: Command): void {
  cli
    .command('map')
    .summary('show the services, their edges and the worst case of each path')
    .description('show and analyze the service graph; exits with 1 if a limit is exceeded')
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .option('--mermaid', 'print a Mermaid flowchart')
    .option('--svg <file>', 'write an SVG diagram')
    .option('--diff <revision>', 'print the changes since a git revision, for a pull request')
    .option(
      '--from-otlp <file>',
      'print the edges in exported OpenTelemetry traces as JSON, without a system.ts',
    )
    .option('--simulate <seeds>', 'compare the declarations with this many simulated runs')
    .option('--availability <percent...>', 'assumed availability, such as 99.9 or provider=99.5')
    .option('--rate <count>', 'requests per second at each entry point')
    .option(
      '--capacity <count...>',
      'requests per second that a service can handle, such as orders=200',
    )
    .option('--instances <count...>', 'number of instances of a service, such as orders=4')
    .option('--max-amplification <count>', 'maximum number of requests that one request may cause')
    .option('--max-latency <duration>', 'maximum wait for dependencies on any path, such as 2s')
    .option('--max-depth <count>', 'maximum synchronous call depth')
    .option('--require-availability <percent>', 'minimum availability of any path, such as 99.9')
    .action(async (folder, options) => (await import('./map/map.ts')).map(folder, options))
  cli
    .command('explain')
    .description('show the stages of a call over an edge, with each setting and its source')
    .argument('<edge>', "such as 'orders>payments' or 'orders>payments.authorize'")
    .argument(...FOLDER_ARGUMENT)
    .option(...JSON_OPTION)
    .action(async (edge, folder, options) =>
      (await import('./explain.ts')).explainEdge(edge, folder, options),
    )
  cli
    .command('contracts')
    .description('list breaking contract changes; exits with 1 if a service is affected')
    .argument(...FOLDER_ARGUMENT)
    .requiredOption('--diff <revision>', 'git revision that is currently deployed')
    .option(...JSON_OPTION)
    .action(async (folder, options) => (await import('./contracts.ts')).contracts(folder, options))
  addExportCommands(
    cli
      .command('export')
      .summary('generate deployment files, OpenAPI, clients, alerts and more')
      .description('export declarations in formats that other tools read'),
  )
}

const DEPLOY_SETTINGS = `
Settings are read from holdfast.deploy.json, next to system.ts or else package.json.
Guide: node_modules/holdfast-dev/docs/services/containers.md`

function addDeploymentCommands(cli: Command): void {
  for (const [target, description] of [
    ['docker', 'write a Dockerfile and a .dockerignore'],
    ['compose', 'write a compose.yaml that runs each service in a container'],
    ['kubernetes', 'write Kubernetes manifests, with network policies for the declared edges'],
  ] as const) {
    const command = cli
      .command(target)
      .description(description)
      .argument(...FOLDER_ARGUMENT)
      .option('--force', 'replace files that differ')
      .option('--check', 'write nothing, and exit with 1 if a file is missing or differs')
      .addHelpText('after', DEPLOY_SETTINGS)
      .action(async (folder, options) =>
        (await import('./export-deployment.ts')).exportDeployment(target, folder, options),
      )
    if (target !== 'kubernetes') continue
    command
      .option('--image <reference>', 'image of this release (default: the setting `image`)')
      .option('--output <folder>', 'folder for the manifests (default: kubernetes in the project)')
  }
}

function append(value: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, value]
}

function addExportCommands(cli: Command): void {
  addDeploymentCommands(cli)
  cli
    .command('nginx')
    .description('export the public routes as nginx locations')
    .argument(...FOLDER_ARGUMENT)
    .action(async (folder) => (await import('./export.ts')).exportNginx(folder))
  cli
    .command('openapi')
    .description('export public operations as OpenAPI 3.1')
    .argument(...FOLDER_ARGUMENT)
    .option('--server <origin>', 'an origin of the API (repeatable)', append)
    .option('--internal', 'also describe internal operations and their callers')
    .action(async (folder, options) => (await import('./export.ts')).exportOpenApi(folder, options))
  cli
    .command('client')
    .description('generate a typed fetch client for one service, as a single TypeScript file')
    .argument('<service>', 'service name')
    .argument(...FOLDER_ARGUMENT)
    .action(async (service, folder) => (await import('./export.ts')).exportClient(service, folder))
  for (const [kind, description] of [
    ['alerts', 'export burn-rate alerts for the objectives as a Prometheus rule file'],
    ['dashboards', 'export the objectives and metrics as a Grafana dashboard'],
  ] as const) {
    cli
      .command(kind)
      .description(description)
      .argument(...FOLDER_ARGUMENT)
      .action(async (folder) => (await import('./export.ts')).exportMonitoring(kind, folder))
  }
  cli
    .command('redis-permissions')
    .description('export the permissions of each service as Redis ACL commands')
    .argument(...FOLDER_ARGUMENT)
    .option('--prefix <prefix>', "the broker's prefix option (default: holdfast-<system>)")
    .action(async (folder, options) =>
      (await import('./export.ts')).exportRedisPermissions(folder, options),
    )
}
