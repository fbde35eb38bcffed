/**
 * Gives each incarnation its own locks in `navigator.locks`, which a crash releases.
 *
 * Node.js grants a lock without real I/O, so its own manager is used, with a prefix on each name.
 */
import nodeThreads from 'node:worker_threads'
import { never } from '../../kernel/current-process.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { asFunction, patchInProcess } from '../sockets/node-api.ts'
import type { Patch } from './patch.ts'

type Request = (...args: readonly unknown[]) => unknown

const prefixes = new WeakMap<Incarnation, string>()
let prefixCount = 0

/** Returns the patches for the lock manager. */
export function webLockPatches(): readonly Patch[] {
  const { locks } = nodeThreads
  return [
    patchInProcess(locks, 'request', async (owner, _, args, real) =>
      request(owner, args, real.bind(locks)),
    ),
    patchInProcess(locks, 'query', async (owner, _, __, real) => {
      const { held, pending }: nodeThreads.LockManagerSnapshot = Object(await real.call(locks))
      return { held: selectOwn(owner, held), pending: selectOwn(owner, pending) }
    }),
  ]
}

function prefixOf(owner: Incarnation): string {
  return prefixes.getOrInsertComputed(owner, () => `simulated process ${++prefixCount}:`)
}

async function request(
  owner: Incarnation,
  args: readonly unknown[],
  real: Request,
): Promise<unknown> {
  const name = String(args[0])
  const callback = asFunction(args.at(-1))
  // Node.js rejects these calls.
  if (callback === undefined || name.startsWith('-')) return real(...args)
  const crash = Promise.withResolvers<void>()
  const stopListening = owner.onCrash(crash.resolve)
  const hold = async (lock: nodeThreads.Lock | null): Promise<unknown> =>
    owner.isDead
      ? undefined
      : Promise.race([callback(lock && { name, mode: lock.mode }), crash.promise])
  try {
    const result = await real(prefixOf(owner) + name, ...args.slice(1, -1), hold)
    return owner.isDead ? await never() : result
  } finally {
    stopListening()
  }
}

function selectOwn(
  owner: Incarnation,
  locks: readonly nodeThreads.LockInfo[],
): readonly nodeThreads.LockInfo[] {
  const prefix = prefixOf(owner)
  return locks
    .filter(({ name }) => name.startsWith(prefix))
    .map(({ name, mode }) => ({ name: name.slice(prefix.length), mode, clientId: owner.name }))
}
