/**
 * Publishes the packages under a scope to a registry on this machine, and uses them as a user of npm would.
 */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { installPackages } from '../../tools/install-packages.ts'
import { blocksOf, sectionsOf } from '../repository/docs/page.ts'
import { freePorts } from '../support/free-ports.ts'
import { emptyProject, type Project, ROOT } from './project.ts'

const PACKAGES = ['holdfast', 'holdfast-dev', 'create-holdfast']

interface Registry extends AsyncDisposable {
  readonly url: string
  /** Returns an empty project whose commands use only this registry, and none of the user's credentials. */
  project(): Pick<Project, 'folder' | 'run'>
}

/** Checks `npm run release -- publish`, and the advice in what it publishes. */
export async function checkPublishing(): Promise<void> {
  await using registry = await startRegistry()
  await publishWithFailures(registry)

  const guide = await checkPublishedFiles(registry)
  await checkCreatedProjects(registry, guide)
  await checkExistingProject(registry, guide)
}

async function publishWithFailures(registry: Registry): Promise<void> {
  const owner = registry.project()
  // The other steps are reading the tarballs, so this one must not build them again.
  const publish = async (flags = `--packages '${ROOT}'`): Promise<string> =>
    owner.run(
      `cd '${ROOT}' && npm run release -- publish @acme --registry ${registry.url} ${flags}`,
    )

  await publish(`--packages '${ROOT}' --dry-run`)
  await assert.rejects(owner.run('npm view @acme/holdfast'), /E404/)

  // This is what a failure after the first package leaves behind.
  await owner.run(`npm publish '${ROOT}'/release/holdfast/*.tgz --registry ${registry.url}`)
  assert.equal((await publish()).match(/is already published/g)?.length, 1)
  assert.equal((await publish()).match(/is already published/g)?.length, 3)

  await owner.run(`
    cp '${ROOT}'/*holdfast*-${VERSION}.tgz .
    tar -xzf holdfast-${VERSION}.tgz && echo Changed >> package/README.md
    tar -czf holdfast-${VERSION}.tgz package`)
  await assert.rejects(publish(`--packages '${owner.folder}'`), /another build of @acme\/holdfast@/)
}

/** Names without the scope, and advice that holds only in a clone. These do not share the patterns of the rewrite. */
const UNSCOPED = [
  /(?<!@acme\/|const NAME = ")holdfast-dev(?![\w-])/,
  /node_modules\/holdfast/,
  /(?:from |import |require\(|import\()\\?['"`]holdfast['"`\\]/,
  // An annotation of Kubernetes and the entry points of earlier versions have the same form.
  /(?<![\w/.-])holdfast\/(?!routes|node\b|nats|postgres-js)[a-z$]/,
  /@SCOPE|<!-- (?:vendored|published)/,
]
/** In a page, the quoted name is a package, unless a table shows it as the value of an option. */
const QUOTED_NAME = /(?<!`)['"]holdfast['"]/
const CLONE_ADVICE =
  /not on (?:the )?npm|npm run (?:add|create|pack)\b|file:vendor|vendor\/holdfast|(?:from a|in the|your) clone(?! of RealWorld)/

/** Searches all published files for leftovers, and returns the published installation guide. */
async function checkPublishedFiles(registry: Registry): Promise<string> {
  const { folder, run } = registry.project()
  for (const name of PACKAGES)
    await run(`mkdir ${name} && tar -xzf "$(npm pack --silent @acme/${name})" -C ${name}`)
  // These pages describe the repository.
  const exclude = ['*/package/docs/{adr,contributing}/**', '*/package/ARCHITECTURE.md']
  const files = globSync('*/package/**', { cwd: folder, exclude }).filter((path) =>
    statSync(join(folder, path)).isFile(),
  )

  const leftovers = files.flatMap((path) => {
    // The scaffolder keeps its code for tarballs, which a published one never runs.
    const hasVendoring = path.startsWith('create-holdfast/package/dist/')
    const patterns = [...UNSCOPED, ...(hasVendoring ? [] : [CLONE_ADVICE])]
    if (path.endsWith('.md')) patterns.push(QUOTED_NAME)
    return readFileSync(join(folder, path), 'utf8')
      .split('\n')
      .filter((line) => patterns.some((pattern) => pattern.test(line)))
      .map((line) => `${path}: ${line.slice(0, 200)}`)
  })

  assert.ok(files.length > 500)
  assert.deepEqual(leftovers, [])
  return readFileSync(join(folder, 'holdfast-dev/package/docs/library/install.md'), 'utf8')
}

/** Starts from the machine's own Node.js, which may be as old as 20. */
async function checkCreatedProjects(registry: Registry, guide: string): Promise<void> {
  const { folder, run } = registry.project()
  await run(commandsOf(guide, 'Create a project'))
  await run('npm create @acme/holdfast shop -- --template services')

  for (const name of ['my-app', 'shop']) {
    const manifest = JSON.parse(readFileSync(join(folder, name, 'package.json'), 'utf8'))
    assert.equal(manifest.dependencies['@acme/holdfast'], VERSION)
    for (const path of ['vendor', 'node_modules/holdfast', 'node_modules/holdfast-dev'])
      assert.ok(!existsSync(join(folder, name, path)), path)
    const readme = readFileSync(join(folder, name, 'README.md'), 'utf8')
    for (const path of readme.match(/node_modules\/[\w@/.-]+\w/g) ?? assert.fail(name))
      assert.ok(existsSync(join(folder, name, path)), path)
  }
  const output = await run('cd my-app && npm run ci -- -- --workers 1')
  assert.match(output, /\bfail 0\b[^]*No finding in \d+ of \d+ disturbances/)
  await run('cd shop && npm run check && npm test && npm run sim -- --seeds 1 --workers 1')
}

async function checkExistingProject(registry: Registry, guide: string): Promise<void> {
  const { run } = registry.project()
  await run('npm init -y')

  await run(commandsOf(guide, 'Add Holdfast to an existing project'))

  assert.match(await run(commandsOf(guide, 'Run the `holdfast` command')), /\bsim\b/)
  assert.match(await run('npx --no-install holdfast sim --help'), /--seeds/)
  assert.equal(await run(`node -p "typeof require('@acme/holdfast').startWorker"`), 'function')
  await run(`node --input-type=module -e "import '@acme/holdfast-dev/testing'"`)
}

function commandsOf(guide: string, heading: string): string {
  const [block] = blocksOf(sectionsOf(guide).get(heading) ?? '')
  return block?.text ?? assert.fail(`The published guide has no commands under "${heading}".`)
}

/** Starts Verdaccio. It keeps `@acme` to itself, and reads other packages from the machine's registry. */
async function startRegistry(): Promise<Registry> {
  installPackages(['release'])
  const home = emptyProject()
  const address = `127.0.0.1:${await freePorts(1)}`
  const url = `http://${address}/`
  const config = {
    storage: 'storage',
    listen: address,
    uplinks: { machine: { url: await home.run('npm config get registry'), timeout: '2m' } },
    packages: {
      '@acme/*': { access: '$all', publish: '$all' },
      // The unscoped names belong to others, so a leftover must fail instead of installing one.
      '{holdfast,holdfast-*,create-holdfast}': { access: '$all' },
      '**': { access: '$all', proxy: 'machine' },
    },
    log: { type: 'stdout', format: 'json', level: 'warn' },
  }
  writeFileSync(join(home.folder, 'config.json'), JSON.stringify(config))
  // npm refuses to publish without a token, although this registry needs none.
  writeFileSync(join(home.folder, 'npmrc'), `//${address}/:_authToken=none\nyes=true\n`)
  const server = home.start('verdaccio --config config.json', {
    PATH: process.env['PATH'],
  })
  await server.waitFor(/http address/)

  const variables = `
    export npm_config_registry=${url} npm_config_cache='${home.folder}/cache'
    export npm_config_userconfig='${home.folder}/npmrc' npm_config_audit=false`
  return {
    url,
    project: () => {
      const project = emptyProject()
      return {
        folder: project.folder,
        run: async (command) => project.run(`${variables}\n${command}`),
      }
    },
    [Symbol.asyncDispose]: async () => server.stop(),
  }
}
