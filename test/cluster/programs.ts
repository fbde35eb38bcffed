/** Finds and installs the programs of the cluster test. */
import { spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { installServers, installTool, installWithApt } from '../../tools/test/install-servers.ts'

export const POSTGRES = 'postgresql-18'
export const PATRONI = 'patroni-4.1.6'

/** Debian installs `nft` in a directory that is only on root's PATH. */
export const PATH = `${process.env['PATH']}:/usr/sbin:/sbin`

/** The thread-safe build of libfaketime, or `undefined` if it is not installed. */
export function findFaketime(): string | undefined {
  return globSync('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]
}

const DEBIAN_PACKAGES: Readonly<Record<string, () => boolean>> = {
  openssl: () => succeeds('openssl', 'version'),
  nftables: () => succeeds('nft', '--version'),
  iproute2: () => succeeds('ip', '-V'),
  libfaketime: () => findFaketime() !== undefined,
}

/** Installs what is missing. Throws if that fails. */
export function installPrograms(): void {
  if (process.platform !== 'linux') throw new Error('The cluster test needs Linux.')
  installServers([POSTGRES, 'etcd-server'])
  installTool(PATRONI)
  for (const [name, isInstalled] of Object.entries(DEBIAN_PACKAGES)) {
    if (isInstalled()) continue
    console.log(`Installing ${name}`)
    if (!installWithApt(name) || !isInstalled())
      throw new Error(`Could not install ${name}. That takes root or passwordless sudo on Debian.`)
  }
}

function succeeds(program: string, ...args: readonly string[]): boolean {
  return spawnSync(program, args, { env: { PATH } }).status === 0
}
