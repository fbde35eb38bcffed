/**
 * Checks `holdfast export docker` without Docker: it follows the Dockerfile's instructions in plain
 * folders, and starts the result as a user who is not root and cannot write to it.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, cpSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, matchesGlob, relative } from 'node:path'
import { promisify } from 'node:util'
import { migrationCommand } from '../../packages/dev/src/deploy/workloads.ts'
import { freePorts } from '../support/free-ports.ts'
import { waitFor } from '../support/leaders/wait-for.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { emptyProject, type Project } from './project.ts'

/** One stage of a build. Its folder stands for `/app`. */
interface Stage {
  readonly project: Project
  readonly env: Record<string, string>
  uid: number
  command: readonly string[]
}

/** Exports the files of a scaffolded project, and builds, migrates and runs its image. */
export async function checkImage(project: Project): Promise<void> {
  writeFileSync(join(project.folder, '.env'), 'SECRET=1\n')
  await project.run(`
    for target in docker compose kubernetes; do npx --no-install holdfast export $target; done
    npx --no-install holdfast export docker --check`)
  const image = await build(project.folder)
  const { folder } = image.project

  const unwanted = ['.env', '.holdfast', 'checkout.test.ts', 'kubernetes'].concat(
    ['holdfast-dev', 'holdfast-console', 'typescript', '@electric-sql/pglite'].map(
      (each) => `node_modules/${each}`,
    ),
  )
  assert.deepEqual(
    unwanted.filter((each) => existsSync(join(folder, each))),
    [],
  )
  assert.match(
    await image.project.run('! npx --no-install holdfast sim 2>&1'),
    /needs the holdfast-dev/,
  )
  assert.notEqual(image.uid, 0)

  // The user must be able to reach both the files and Node.js, which may be in a private folder.
  const root = mkdtempSync(join(tmpdir(), 'holdfast-image-'))
  try {
    copyFileSync(process.execPath, join(root, 'node'))
    await project.run(`mv '${folder}' '${root}/app' && chmod -R a+rX,a-w '${root}'`)
    await runImage(image, root)
  } finally {
    await project.run(`chmod -R u+w '${root}' && rm -r '${root}'`)
  }
}

async function runImage({ env, uid, command }: Stage, root: string): Promise<void> {
  await using resources = new AsyncDisposableStack()
  const server = resources.adopt(await startPostgres(), (each) => each.stop())
  const port = await freePorts(3)
  const options = {
    cwd: join(root, 'app'),
    env: {
      ...env,
      PATH: root,
      HOST: '127.0.0.1',
      PORT: String(port),
      DATABASE_URL: server.url,
      HOLDFAST_ALLOW_PLAINTEXT: 'true',
      HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    },
    ...(process.getuid?.() === 0 && { uid, gid: uid }),
  }
  const run = async ([program = '', ...args]: readonly string[]) =>
    promisify(execFile)(program, args, options)
  await assert.rejects(run(['node', '-e', 'fs.writeFileSync("file", "")']), /EACCES/)
  await run(migrationCommand('.'))

  const child = spawn(command[0] ?? '', command.slice(1), options)
  resources.defer(() => void child.kill('SIGKILL'))
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const closed = once(child, 'close')
  await waitFor('the image serves a request', async () => {
    assert.equal(child.exitCode, null, output)
    const response = await fetch(`http://127.0.0.1:${port}/stock/mug`).catch(() => undefined)
    return (await response?.text()) === '{"available":100}'
  })
  child.kill('SIGTERM')
  assert.deepEqual(await closed, [0, null], output)
}

/** Follows the Dockerfile, and fails on any instruction that it does not know. */
async function build(context: string): Promise<Stage> {
  const stages = new Map<string, Stage>()
  let stage: Stage | undefined
  for (const line of linesOf(join(context, 'Dockerfile'))) {
    const [instruction = '', ...words] = line.split(' ')
    const text = words.filter((word) => !word.startsWith('--') || instruction === 'RUN').join(' ')
    const args: string[] = text.startsWith('[') ? JSON.parse(text) : text.split(' ')
    if (instruction === 'FROM') {
      stage = { project: emptyProject(), env: {}, uid: 0, command: [] }
      stages.set(args[2] ?? '', stage)
      continue
    }
    assert.ok(stage !== undefined)
    const source = stages.get(/--from=(\S+)/.exec(line)?.[1] ?? 'context')?.project.folder
    if (instruction === 'COPY') copy(source ?? context, args, stage.project.folder)
    else if (instruction === 'RUN') await stage.project.run(text.replace(/^--mount=\S+ /, ''))
    else if (instruction === 'ENV')
      Object.assign(stage.env, Object.fromEntries(args.map((each) => each.split('='))))
    else if (instruction === 'USER') stage.uid = Number.parseInt(text, 10)
    else if (instruction === 'CMD') stage.command = args
    else assert.match(line, /^(WORKDIR \/app|EXPOSE \d+)$/)
  }
  return stage ?? assert.fail('the Dockerfile is empty')
}

function copy(from: string, args: readonly string[], to: string): void {
  const ignoreFile = join(from, '.dockerignore')
  const ignored = existsSync(ignoreFile) ? linesOf(ignoreFile) : []
  const filter = (path: string): boolean =>
    !ignored.some((each) => matchesGlob(relative(from, path), each))
  const target = args.at(-1) ?? ''
  for (const source of args.slice(0, -1).map((each) => each.replace(/^\/app\//, ''))) {
    const destination = join(to, target, target.endsWith('/') ? source : '')
    cpSync(join(from, source), destination, { recursive: true, verbatimSymlinks: true, filter })
  }
}

function linesOf(file: string): readonly string[] {
  return readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => /^[^#]/.test(line))
}
