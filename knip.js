// The configuration of Knip, which `npm run release -- check` runs to find unused files, exports and dependencies.
import { globSync, readFileSync } from 'node:fs'

/** The packages that `tools/install-packages.ts` links into the root. */
const linked = globSync('tools/packages/*/package.json').flatMap((path) =>
  Object.keys(JSON.parse(readFileSync(path, 'utf8')).dependencies),
)

// oxlint-disable-next-line import/no-default-export -- Knip loads the default export.
export default {
  workspaces: {
    '.': {
      entry: [
        'src/core/base/modules/{node-version-check,bundled-require}.ts',
        'src/core/db/pglite/worker.ts',
        'src/extensions/kafka/client/history.ts',
        'src/extensions/kafka/client/topic-admin.ts',
        'bench/queue/endurance.ts',
        'examples/*/system.ts',
        'examples/*/start.ts',
        'examples/{conduit,webhooks}/main.ts',
        'examples/*/*.sim.ts',
        'examples/**/*.conform.ts',
        'examples/homegrown/{orders,payments,provider}.ts',
        'examples/homegrown/fixed/*.ts',
        'tools/site/config.ts',
        '{src,bench,examples,tools}/**/*.test.ts',
        // Tests start many of these files by their paths.
        'test/**/*.ts',
        'bench/{main,page,citus/main,events/counts}.ts',
        'tools/*.ts',
        'tools/{release/main,site/build,test/worker}.ts',
      ],
      project: ['src/**/*.ts', 'test/**/*.ts', 'examples/**/*.ts'],
      ignore: [
        'examples/recipes/**',
        'test/package/environments/apps/**',
        'test/package/libraries/programs/**',
      ],
      ignoreDependencies: [
        '@electric-sql/pglite-pgvector',
        // It is a workspace, which npm links without an entry in the runtime's manifest.
        'holdfast-dev',
        'pglite-0.5',
        'reflect-metadata',
        ...linked,
      ],
    },
    'packages/console': {
      entry: ['build.ts', 'src/main.tsx'],
      project: ['src/**/*.{ts,tsx}'],
      ignoreDependencies: ['@fontsource-variable/inter', '@fontsource-variable/jetbrains-mono'],
    },
    'packages/create-holdfast': {
      entry: ['src/create.ts', 'src/**/*.test.ts'],
      ignore: ['templates/**'],
      project: ['src/**/*.ts'],
    },
    'packages/dev': {
      entry: ['src/sim/**/*-thread.ts', 'src/**/*.test.ts'],
      project: ['src/**/*.ts'],
      // The runtime loads it for an embedded database that has the files of PostgreSQL 18.
      ignoreDependencies: ['pglite-0.5'],
    },
  },
  exclude: ['types', 'optionalPeerDependencies'],
  ignoreExportsUsedInFile: true,
  ignoreBinaries: ['mvn', 'mkfifo', 'psql', 'unshare'],
}
