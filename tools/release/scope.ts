/**
 * Rewrites the files of the built packages for publication under a scope.
 *
 * The repository has unscoped names, and tells its readers to install from git or to vendor the packages (ADR 0071).
 * A published file differs in three ways: the names of the packages, the commands that install them, and
 * passages that are marked like this:
 *
 *   <!-- vendored -->Commit the folder.<!-- published: Install `@SCOPE/holdfast`. -->
 *
 * The text after `published:` replaces the passage, and can be empty.
 */
import runtime from '../../package.json' with { type: 'json' }

/** These pages describe the repository, which keeps its names. */
const ABOUT_THE_REPOSITORY = /^(?:docs\/(?:adr|contributing)\/|ARCHITECTURE\.md)/

const SUBPATHS = Object.keys(runtime.exports)
  .filter((each) => each !== '.')
  .map((each) => each.slice('./'.length))
const START = String.raw`(?<![\w/.@-])`

/**
 * The word "holdfast" also names the command, folders, headers, metrics and stored values, which must not change.
 * It therefore gets the scope only in the places where it can mean nothing but a package.
 */
const PACKAGE_NAME = new RegExp(
  [
    // The issuer of development tokens keeps its `NAME`, which is part of each token.
    String.raw`${START}(?<!const NAME = ['"])holdfast(?=-dev(?![\w-]))`,
    String.raw`${START}holdfast(?=/(?:(?:${SUBPATHS.join('|')})\b|\$\{))`,
    String.raw`(?<=(?:from |import |module |(?:import|require|resolve)\()\\?['"])holdfast(?=\\?['"])`,
    String.raw`(?<=node_modules/)holdfast(?=(?:-dev)?(?![\w-]))`,
    String.raw`(?<=serverExternalPackages: \[')holdfast(?=')`,
    // In prose, and in the first column of a table.
    String.raw`(?<=(?:from|package|keep|^\|)\s\x60)holdfast(?=\x60)`,
  ].join('|'),
  'gm',
)
const NAME_IN_MANIFEST =
  /(?<="name": ")(?:create-)?holdfast(?=")|(?<=")holdfast(?=": (?:\{|"\d|"file:))/g

/** The commands for git or a clone, each with the command for the registry. They are applied in this order. */
const COMMANDS: readonly (readonly [RegExp, string])[] = [
  [/^npm install <git URL>/gm, 'npm install @SCOPE/holdfast'],
  [
    /^npx --no-install holdfast add-dev/gm,
    'npm install --save-dev @SCOPE/holdfast-dev @electric-sql/pglite@0.6',
  ],
  // The new project no longer has to be outside a clone.
  [/(?<=npm run create -- (?:.*\ncd )?)\.\.\//g, ''],
  [/(?:npm ci && )?npm run create\b/g, 'npm create @SCOPE/holdfast'],
]

const MARKED_PASSAGE = /<!-- vendored -->[^]*?<!-- published:\s([^]*?)\s?-->/g

const VENDORING_ADVICE =
  /not\s+on\s+(?:the\s+)?npm|not\s+ours|`vendor`\s+folder|folder\s+`vendor`|vendored|<git URL>|npm run (?:add|pack)\b/

/** Returns the published text of a file. `path` is relative to its package, and `scope` is like `@acme`. */
export function applyScope(scope: string, path: string, text: string): string {
  if (ABOUT_THE_REPOSITORY.test(path)) return text
  let result = text
  if (path.endsWith('.md')) {
    result = result
      // A passage that has lines of its own also takes its empty line with it.
      .replaceAll(/^<!-- vendored -->\n(?:(?!<!--)[^])*<!-- published: -->\n+/gm, '')
      .replaceAll(MARKED_PASSAGE, '$1')
    for (const [command, replacement] of COMMANDS) result = result.replaceAll(command, replacement)
    result = result.replaceAll('@SCOPE/', `${scope}/`)
  }
  if (path.endsWith('package.json')) result = result.replaceAll(NAME_IN_MANIFEST, `${scope}/$&`)
  return result.replaceAll(PACKAGE_NAME, `${scope}/$&`)
}

/** Returns the words with which a published page still assumes vendored packages, if it does. */
export function findVendoringAdvice(path: string, text: string): string | undefined {
  if (!path.endsWith('.md') || ABOUT_THE_REPOSITORY.test(path)) return undefined
  return VENDORING_ADVICE.exec(text)?.[0]
}
