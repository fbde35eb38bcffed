const conditions = ['holdfast-src']

// Node.js loads Holdfast itself, as it does when the packages are installed. Vite loads the rest.
module.exports = {
  ssr: { resolve: { conditions, externalConditions: conditions } },
  test: {
    include: ['*.spec.ts'],
    cache: false,
    testTimeout: 120_000,
    hookTimeout: 120_000,
    execArgv: ['--conditions=holdfast-src'],
    server: { deps: { external: [/\/src\//] } },
  },
}
