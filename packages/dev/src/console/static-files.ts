/**
 * Serves the prebuilt pages of the package `holdfast-console`.
 */
import { readdir, readFile } from 'node:fs/promises'
import { extname, join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { RequestError } from './request-error.ts'

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.txt': 'text/plain; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.woff2': 'font/woff2',
}

/** Returns a file by its URL path. Only a name that the folder lists is read. @throws RequestError */
export async function readStaticFile(path: string): Promise<{ type: string; body: Uint8Array }> {
  const { folder, names } = await listFiles().catch(() => {
    const fix =
      'Add the holdfast-console tarball as docs/start/install.md describes, or run `npm run build` in its repository.'
    throw new RequestError(404, `The pages of the console are missing. ${fix}`)
  })
  const wanted = path === '/' ? '/index.html' : path
  const name = names.find((each) => `/${each.replaceAll(sep, '/')}` === wanted)
  const type = MEDIA_TYPES[extname(wanted)]
  if (name === undefined || type === undefined) throw new RequestError(404, 'No such file.')
  return { type, body: await readFile(join(folder, name)) }
}

async function listFiles(): Promise<{ readonly folder: string; readonly names: string[] }> {
  const folder = fileURLToPath(
    new URL('dist', import.meta.resolve('holdfast-console/package.json')),
  )
  return { folder, names: await readdir(folder, { recursive: true }) }
}
