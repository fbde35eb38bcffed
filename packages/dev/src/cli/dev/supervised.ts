/**
 * The child's side of `holdfast dev`: it tells the supervisor which files it has loaded, and stops
 * when the supervisor asks it to or dies.
 */
import { registerHooks } from 'node:module'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { migrationsUrlOf } from 'holdfast/internal'
import { INTERRUPTED } from '../signals.ts'
import type { DevHooks } from './dev.ts'
import { type FileStamps, readStamps } from './watched-files.ts'

/** The variable that marks the child. Its value is the console's previous port, or empty. */
export const SUPERVISED_VARIABLE = 'HOLDFAST_DEV_SUPERVISED'

/** What the child sends. The key distinguishes it from messages that the user's code sends. */
export type ChildMessage =
  | { readonly holdfast: 'watch'; readonly path: string; readonly stamps: FileStamps }
  | { readonly holdfast: 'ready'; readonly consoleUrl: string | undefined }

/** Starts reporting to the supervisor. Call it before the system is loaded. */
export function connectToSupervisor(folder: string): DevHooks {
  const stop = Promise.withResolvers<void>()
  let isReady = false
  // During startup there is no request to finish, and startup may be waiting for a database.
  process.once('message', () => (isReady ? stop.resolve() : process.exit(INTERRUPTED)))
  // After `kill -9` of the supervisor, nothing may keep the ports and the databases.
  process.once('disconnect', () => process.kill(process.pid, 'SIGKILL'))
  if (!process.connected) process.exit(INTERRUPTED)
  process.channel?.unref()

  const watched = new Set<string>()
  const watch = (path: string): void => {
    if (watched.has(path)) return
    watched.add(path)
    // The stamps are read before the file is, so that an edit in between is not missed.
    send({ holdfast: 'watch', path, stamps: readStamps([path]) })
  }
  for (const each of [folder, '.'])
    for (const name of ['.env', 'package.json']) watch(resolve(each, name))
  watchImports(watch)

  return {
    stopRequested: stop.promise,
    onLoad: ({ services }) =>
      services
        .flatMap((each) => migrationsUrlOf(each) ?? [])
        .forEach((url) => watch(fileURLToPath(url))),
    onReady(consoleUrl) {
      isReady = true
      send({ holdfast: 'ready', consoleUrl })
    },
  }
}

function send(message: ChildMessage): void {
  // An error means that the supervisor has died, which the `disconnect` listener handles.
  process.send?.(message, () => undefined)
}

/** Calls `watch` with each imported file of the user's own, including one that is missing. */
function watchImports(watch: (path: string) => void): void {
  // A linked copy of the framework is outside `node_modules`.
  const framework = ['holdfast/package.json', 'holdfast-dev/package.json'].map(
    (manifest) => new URL('.', import.meta.resolve(manifest)).href,
  )
  const watchUrl = (url: string): void => {
    if (!url.startsWith('file:') || url.includes('/node_modules/')) return
    if (!framework.some((folder) => url.startsWith(folder))) watch(fileURLToPath(url))
  }
  registerHooks({
    resolve(specifier, context, next) {
      try {
        const resolved = next(specifier, context)
        watchUrl(resolved.url)
        return resolved
      } catch (error) {
        if (/^\.\.?\/.*\.\w+$/.test(specifier)) watchUrl(new URL(specifier, context.parentURL).href)
        throw error
      }
    },
  })
}
