/**
 * Checks that a compensation can still undo the calls that its command has made.
 *
 * A compensation that finds no call succeeds, because the call may never have arrived. If the callee forgets a key
 * before the caller does, the caller would report a command as undone whose call still stands.
 */
import type { Command, Contract } from '../../calls/model/contract.ts'
import { type Edge, edgeOperations } from '../../calls/model/edge.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { NamedOperation } from '../../core/model/event.ts'

/** The parts of a service that the check needs. */
interface Declared {
  readonly contract: Contract
  readonly handlers: Readonly<Record<string, { readonly prepare?: unknown }>>
  readonly uses: readonly Edge[]
}

/** @throws HF_DECLARATION_INVALID if a compensation with a prepare phase outlives one that the service can call. */
export function assertCompensationsOutlast(
  where: string,
  { contract, handlers, uses }: Declared,
): void {
  const called = uses
    .flatMap(edgeOperations)
    .map(({ operation }) => operation)
    .filter(isCompensation)
  for (const own of Object.values(contract['~contract'].operations).filter(isCompensation)) {
    if (handlers[own.name]?.prepare === undefined) continue
    const shorter = called.find(({ retentionMs }) => retentionMs < own.retentionMs)
    if (shorter === undefined) continue
    const callee = `${shorter.contract}.${shorter.compensates}`
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail:
        `${where}: ${callee} forgets its idempotency keys before '${own.compensates}' does, ` +
        `so '${own.name}' could succeed without undoing it`,
      fix: `Give ${callee} at least the \`retention\` of '${own.compensates}'.`,
    })
  }
}

function isCompensation(operation: {
  readonly kind: string
}): operation is NamedOperation<Command> {
  return 'compensates' in operation && operation.compensates !== undefined
}
