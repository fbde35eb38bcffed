/**
 * Labels a stored response with the work and the tenants whose erasure removes it (ADR 0147).
 *
 * A column for the labels would make every row of the inbox larger. Routes and `runOnce` have them in the JSON that
 * they store. A command stores its exact bytes, so its label is in the fingerprint.
 *
 * Invariant:
 *   erased-keys-never-run-again: An erasure keeps the row of a key. A repeated request gets an error, and runs nothing.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { hash } from 'node:crypto'
import { currentOrigins } from '../runtime/origins.ts'
import { currentActor } from '../telemetry/context.ts'
import { DIGEST_BYTES } from './fingerprint.ts'
import type { Claim } from './inbox.ts'

/** The status of an erased response, and the start of its body. */
export const ERASED_RESPONSE = { status: 410, prefix: '{"isErased":true' } as const

/** The length of a tenant's label. */
export const LABEL_LENGTH = 22

/** A response is labeled with at most this many tenants, and this many jobs and runs. */
const LABELS_MAX = 100

/** Each command of a tenant needs its label. */
const labelsByTenant = new Map<string, string>()
const CACHED_MAX = 1_000

const started = new AsyncLocalStorage<Readonly<Record<'tenants' | 'ids', Set<string>>>>()

/** Returns the label of a tenant. It is a hash, because a route's caller can be an email address. */
export function labelOf(tenant: string): string {
  if (labelsByTenant.size >= CACHED_MAX) labelsByTenant.clear()
  return labelsByTenant.getOrInsertComputed(tenant, computeLabel)
}

function computeLabel(tenant: string): string {
  return hash('sha256', tenant, 'base64url').slice(0, LABEL_LENGTH)
}

/** Notes work that is being started, in case a response will be stored for the current code. */
export function noteStarted(tenant = '', rows: readonly { readonly id: string }[] = []): void {
  const notes = started.getStore()
  if (notes === undefined) return
  if (tenant !== '' && notes.tenants.size < LABELS_MAX) notes.tenants.add(tenant)
  for (const { id } of rows.slice(0, LABELS_MAX - notes.ids.size)) notes.ids.add(id)
}

/** For whom a response is stored. `caller` stands for the tenant if no other is known. */
export interface ResponseOwner {
  readonly tenant?: string | undefined
  readonly caller?: string | undefined
}

/** Runs `work`, and returns its response with its labels. They must be the first member of its JSON. */
export async function withLabels<Response extends object>(
  { tenant = currentActor()?.tenant, caller }: ResponseOwner,
  work: () => Promise<Response>,
): Promise<Response & { readonly erasedWith: string | undefined }> {
  const notes = { tenants: new Set(tenant ? [tenant] : []), ids: new Set<string>() }
  const origins = currentOrigins() ?? []
  const response = await started.run(notes, work)
  if (notes.tenants.size === 0 && caller !== undefined) notes.tenants.add(caller)
  const labels = [...notes.tenants.values().map(labelOf), ...notes.ids].concat(origins)
  return { ...response, erasedWith: labels.join(' ') || undefined }
}

/** Puts the label of the current tenant between the two digests of a fingerprint, which `isSameInput` ignores. */
export function withTenantLabel(claim: Claim | undefined): Claim | undefined {
  const tenant = currentActor()?.tenant
  if (tenant === undefined || claim?.fingerprint === undefined) return claim
  const raw = claim.fingerprint.subarray(0, DIGEST_BYTES)
  const parsed = claim.fingerprint.subarray(-DIGEST_BYTES)
  return { ...claim, fingerprint: Buffer.concat([raw, Buffer.from(labelOf(tenant)), parsed]) }
}
