/**
 * Declares that one command of a contract undoes another (docs/services/compensation.md).
 *
 * Invariants:
 *   compensation-names-a-keyed-command: A compensation names a command of the same contract that has an idempotency key
 *     and is not itself a compensation.
 *   one-compensation-per-command: A command has at most one compensation.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'

/** The result of `compensation`. `contract` turns it into a command. */
export interface Compensation<Name extends string = string> {
  readonly kind: 'compensation'
  readonly compensates: Name
}

/**
 * Declares the command that undoes the command `name` of the same contract. It has the input,
 * idempotency key and retention of that command, and no output, business errors or public route.
 *
 * Call it with the input of the original call and, for `'from-caller'`, with the same idempotency
 * key. It is safe to call whatever the outcome of the original call was: its transaction phase runs
 * only if that call succeeded, and at most once. While the key is retained, the original command
 * then fails with HF_IDEMPOTENCY_KEY_CANCELLED, even if it had not arrived yet.
 *
 * @throws HF_DECLARATION_INVALID from `contract`, unless `name` is a command with an idempotency
 *   key and no other compensation. In a contract with a principal, a command with a derived key
 *   must also state its `idempotencyScope`, because a compensation finds only calls in that scope.
 * @see Garcia-Molina & Salem, Sagas, SIGMOD 1987
 * @example
 * const inventory = contract('inventory', {
 *   reserve: command({ input: Order, output: Reservation, idempotencyKey: (o) => o.orderId }),
 *   release: compensation('reserve'),
 * })
 */
export function compensation<const Name extends string>(name: Name): Compensation<NoInfer<Name>> {
  return { kind: 'compensation', compensates: name }
}

/** A compensation must name a command of the same contract that has an `idempotencyKey`. */
export interface CompensationNeedsAKeyedCommand {
  readonly '~rule': 'CompensationNeedsAKeyedCommand'
}

/** A command can have only one compensation. */
export interface CommandIsCompensatedTwice {
  readonly '~rule': 'CommandIsCompensatedTwice'
}

/**
 * For each invalid compensation among `Ops`, the rule that it breaks (compensation-names-a-keyed-command,
 * one-compensation-per-command).
 */
export type CompensationRules<Ops> = {
  readonly [K in keyof Ops]: Ops[K] extends Compensation<infer Name>
    ? Ops extends { readonly [N in Name]: { readonly kind: 'command'; readonly keyed: true } }
      ? [Extract<Ops[Exclude<keyof Ops, K>], Compensation<Name>>] extends [never]
        ? unknown
        : CommandIsCompensatedTwice
      : CompensationNeedsAKeyedCommand
    : unknown
}

/** The properties of an operation that the rules depend on. */
type Declared =
  | Compensation
  | { readonly kind: 'command'; readonly keyed: boolean }
  | { readonly kind: 'query' | 'event' }

/**
 * Returns the command that the compensation `name` undoes.
 *
 * @throws HF_DECLARATION_INVALID if the compensation breaks `compensation-names-a-keyed-command` or
 * `one-compensation-per-command`.
 */
export function findCompensated<Op extends Declared>(
  contractName: string,
  operations: ReadonlyMap<string, Op>,
  [name, { compensates }]: readonly [string, Compensation],
): Op {
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `contract '${contractName}': '${name}' compensates '${compensates}', ${problem}`,
    })
  const original = operations.get(compensates)
  if (original === undefined) throw invalid('which is not in the contract')
  const declared: Declared = original
  if (declared.kind !== 'command')
    throw invalid(`which has the kind '${declared.kind}'. Only a command can be compensated`)
  if (!declared.keyed)
    throw invalid('which has no idempotencyKey. Add one, so that the call can be identified')
  for (const [otherName, other] of operations as ReadonlyMap<string, Declared>) {
    if (otherName !== name && other.kind === 'compensation' && other.compensates === compensates)
      throw invalid(`and so does '${otherName}'. Remove one of them`)
  }
  return original
}
