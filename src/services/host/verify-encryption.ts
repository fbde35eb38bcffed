/**
 * Refuses the features of services that would store values unencrypted, or send a ciphertext to a reader without keys.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ServiceContext } from '../context/service-context.ts'
import { isForeign } from '../model/foreign-service.ts'

/** Checks a service whose process has keys. @throws HF_CONFIG_INVALID (effect none) */
export function verifyEncryption(context: ServiceContext): void {
  const feature = context.keyring?.isEncrypting === true ? findUnsupported(context) : undefined
  if (feature === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `'${context.service.name}' has encryption keys, but ${feature}`,
    fix: 'Run this service in a process without `encryptionKeys` and HOLDFAST_ENCRYPTION_KEYS.',
  })
}

function findUnsupported({ service, system }: ServiceContext): string | undefined {
  if (service.db.sharding !== undefined) return 'a sharded database cannot be encrypted'
  if (service.streams.length > 0) return 'event-sourced streams cannot be encrypted'
  for (const [name, each] of Object.entries(service.contract['~contract'].operations))
    if (each.kind === 'event' && each.publishTo !== undefined)
      return `the readers of the topic '${each.publishTo}' could not decrypt its event '${name}'`
  const foreign = system.external
    .filter(isForeign)
    .find(({ subscriptions }) => subscriptions.some(({ event }) => event.contract === service.name))
  return foreign && `the foreign service '${foreign.name}' could not decrypt its events`
}
