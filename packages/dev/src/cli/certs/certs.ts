/**
 * Implements `holdfast certs`, which issues development certificates for a system's services and
 * prints the environment variables that select them.
 */
import {
  HoldfastError,
  isForeign,
  loadSystem,
  print,
  printJson,
  readConfig,
} from 'holdfast/internal'
import { loadEnvFile } from '../dev/env-file.ts'
import { ensureCertificates } from './dev-certificates.ts'

/** Issues the certificates that are missing or due for renewal. */
export async function certs(
  folder: string,
  { client = [], json }: { readonly client?: readonly string[]; readonly json?: boolean },
): Promise<void> {
  const invalid = client.find((name) => !/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name))
  if (invalid !== undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `--client must be a name of up to 64 letters, digits, dots, hyphens and underscores, not '${invalid}'`,
    })
  }
  loadEnvFile(folder)
  const system = await loadSystem(folder)
  const { directory } = readConfig(process.env, system)
  const names = new Set([
    ...[...system.services, ...system.external.filter(isForeign), ...system.clients].map(
      ({ name }) => name,
    ),
    ...client,
  ])
  const variables = await ensureCertificates(directory, [...names])
  if (json === true) return printJson(variables)
  print(`# Development certificates for ${[...names].join(', ')}. Do not use them in production.`)
  for (const [name, value] of Object.entries(variables))
    print(`export ${name}='${value.replaceAll("'", String.raw`'\''`)}'`)
}
