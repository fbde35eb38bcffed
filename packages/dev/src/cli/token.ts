/**
 * Implements `holdfast token`, which prints a token that `holdfast dev` accepts.
 */
import {
  type Environment,
  HoldfastError,
  loadSystem,
  print,
  readConfig,
  type System,
} from 'holdfast/internal'
import { openDevIssuer, type TestIssuer } from '../tokens/index.ts'
import { loadEnvFile } from './dev/env-file.ts'
import { ensureStateFolder } from './state-dir.ts'

/** Prints a token for the user `sub`. `claims` is a JSON object. */
export async function token(
  sub: string,
  folder: string,
  options: { readonly claims?: string },
): Promise<void> {
  const claims = parseClaims(options.claims ?? '{}')
  loadEnvFile(folder)
  const system = await loadSystem(folder)
  if (!usesJwt(system))
    console.error('Warning: no service uses `jwt`, so the system will not accept this token.')
  print(openIssuer(system, readConfig(process.env, system).directory).token({ ...claims, sub }))
}

/**
 * Returns the variables that make the system trust `holdfast token`, unless it does not use `jwt`
 * or an issuer is configured.
 */
export function devIssuerVariables(
  system: System,
  directory: string,
  variables: Environment,
): Environment {
  const isConfigured = variables['HOLDFAST_JWT_ISSUER'] || variables['HOLDFAST_JWT_JWKS']
  return usesJwt(system) && !isConfigured ? openIssuer(system, directory).environment : {}
}

function usesJwt({ services }: System): boolean {
  return services.some(({ authenticators }) => authenticators.some(({ kind }) => kind === 'jwt'))
}

function openIssuer(system: System, directory: string): TestIssuer {
  ensureStateFolder(directory, 'tokens')
  return openDevIssuer(system, directory)
}

function parseClaims(text: string): object {
  try {
    const claims: unknown = JSON.parse(text)
    if (typeof claims === 'object' && claims !== null && !Array.isArray(claims)) return claims
  } catch {
    // The error below covers invalid JSON too.
  }
  throw new HoldfastError('HF_USAGE', {
    detail: '--claims is not a JSON object',
    fix: `Pass an object, such as --claims '{"org":"acme"}'.`,
  })
}
