/**
 * Patches `dns.lookup`. Every name has an address, and connecting to it is the same as connecting
 * to the name. Whether anything answers there is decided then.
 */
import nodeDns, { type LookupAddress } from 'node:dns'
import { isIP } from 'node:net'
import { hostsOf, isLoopback } from '../../network/hosts.ts'
import type { Patch } from '../patch/patch.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { LOOPBACK } from './memory-socket.ts'
import { asFunction, patchInProcess } from './node-api.ts'

/** Returns the patches for both forms of `lookup`. */
export function dnsPatches(): readonly Patch[] {
  return [
    patchInProcess(nodeDns, 'lookup', (owner, _, args) => {
      const found = lookUp(owner, args[0])
      const results = wantsAll(args[1]) ? [[found]] : [found.address, found.family]
      owner.programTimers.after(0, () => asFunction(args.at(-1))?.(null, ...results))
    }),
    patchInProcess(nodeDns.promises, 'lookup', async (owner, _, [host, options]) => {
      const found = lookUp(owner, host)
      await new Promise<void>((resolve) => owner.programTimers.after(0, resolve))
      return wantsAll(options) ? [found] : found
    }),
  ]
}

function wantsAll(options: unknown): boolean {
  return typeof options === 'object' && options !== null && 'all' in options && options.all === true
}

function lookUp(owner: Incarnation, given: unknown): LookupAddress {
  const host = String(given).toLowerCase()
  if (isIP(host) !== 0) return { address: host, family: isIP(host) }
  const address = isLoopback(host) ? LOOPBACK.address : hostsOf(owner).assignIp(host)
  return { address, family: 4 }
}
