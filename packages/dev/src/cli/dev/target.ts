/**
 * Decides from its arguments whether `holdfast dev` runs a system or an application.
 */
import { statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { HoldfastError } from 'holdfast/internal'

/** A program that calls `mount` or `serve`. */
export interface Application {
  readonly file: string
  readonly args: readonly string[]
}

/** What to run. */
export interface DevTarget {
  /** Contains `system.ts` or the application's file. */
  readonly folder: string
  readonly application?: Application
}

/** @throws HF_USAGE (effect none) if the file is missing, or a folder has the arguments for an application. */
export function readTarget(path: string, args: readonly string[], appUrl?: string): DevTarget {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined && /\.[cm]?[jt]s$/.test(path)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${path} does not exist`,
      fix: 'Correct the path, or compile the application first.',
    })
  }
  if (stats?.isFile() === true)
    return { folder: dirname(path), application: { file: resolve(path), args } }
  if (args.length === 0 && appUrl === undefined) return { folder: path }
  throw new HoldfastError('HF_USAGE', {
    detail: `further arguments and --app-url are for an application, but ${path} is not a file`,
    fix: 'Name the file that starts the application, as in `holdfast dev main.ts`.',
  })
}

/** Returns the value of `--app-url` without a final slash. @throws HF_USAGE (effect none) */
export function parseAppUrl(text: string): string {
  const url = URL.parse(text)
  if (url !== null && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname)
    return url.href.replace(/\/$/, '')
  throw new HoldfastError('HF_USAGE', {
    detail: '--app-url must be an origin with an optional path, such as http://127.0.0.1:3000/api',
  })
}
