/**
 * Bundles the pages into one module, which the runtime imports.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { type BuildResult, buildSync, type Metafile } from 'esbuild'

const DIST = join(import.meta.dirname, 'dist')

function bundle(): BuildResult<{ write: false; metafile: true }> {
  return buildSync({
    absWorkingDir: import.meta.dirname,
    entryPoints: ['src/index.html', 'src/icon.svg', 'src/main.tsx', 'src/main.css'],
    loader: { '.html': 'copy', '.svg': 'copy', '.woff2': 'file' },
    assetNames: '[name]',
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome123', 'firefox120', 'safari17.5'],
    outdir: DIST,
    write: false,
    metafile: true,
  })
}

/** Lists the packages whose code or fonts are in the bundle. Their licenses require a notice. */
export function listBundledPackages({ inputs }: Metafile = bundle().metafile): readonly string[] {
  const names = Object.keys(inputs).flatMap(
    (path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [],
  )
  return [...new Set(names)]
}

/** Returns the built files by name, without writing anything. */
export function bundleConsole(): ReadonlyMap<string, Uint8Array> {
  const { outputFiles, metafile } = bundle()
  const notices = listBundledPackages(metafile).map((name) => {
    const license = new URL('LICENSE', import.meta.resolve(`${name}/package.json`))
    return `${name}\n\n${readFileSync(license, 'utf8')}`
  })
  return new Map([
    ...outputFiles.map(({ path, contents }) => [basename(path), contents] as const),
    ['third-party-licenses.txt', Buffer.from(notices.join('\n\n'))],
  ])
}

const UNPACK = `import { brotliDecompressSync } from 'node:zlib'
const unpack = (text) => brotliDecompressSync(Buffer.from(text, 'base64')).toString()`

/** Minified code is compressed, which makes the package smaller. The licenses stay readable. */
function toExpression(name: string, text: string): string {
  if (!/\.(?:js|css)$/.test(name)) return JSON.stringify(text)
  return `unpack('${brotliCompressSync(text).toString('base64')}')`
}

/** Writes `dist/files.js`. It is replaced atomically, because a server or another build may be running. */
export function buildConsole(): void {
  const files = [...bundleConsole()].map(([name, contents]) => {
    const text = Buffer.from(contents).toString(name.endsWith('.woff2') ? 'base64' : 'utf8')
    // The server finds a file by the query, and not by the path.
    const served = name.endsWith('.css') ? text.replaceAll('url("./', 'url("?file=') : text
    return `[${JSON.stringify(name)}, ${toExpression(name, served)}]`
  })
  mkdirSync(DIST, { recursive: true })
  const temporary = join(DIST, `${process.pid}.tmp`)
  writeFileSync(temporary, `${UNPACK}\nexport const FILES = new Map([${files.join()}])\n`)
  renameSync(temporary, join(DIST, 'files.js'))
}
