/**
 * The arguments of a command that changes either one item, or all that match a filter.
 */
import { type Command, Option } from 'commander'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { AuthorOptions } from './author.ts'

/** The options that narrow a list or a change. */
export interface FilterOptions {
  readonly status?: string
  readonly tenant?: string
  readonly error?: string
}

/** The options of a command with `addSelection`. */
export interface SelectionOptions extends FilterOptions, AuthorOptions {
  readonly all?: boolean
  readonly yes?: boolean
  readonly json?: boolean
}

/** Adds `--tenant` and `--error`. */
export function addFilters(command: Command): Command {
  return command
    .option('--tenant <id>', 'only those of this tenant, or of this user who has no tenant')
    .option('--error <text>', 'only those whose last error contains this text')
}

/** Adds `--all` with its filters and its confirmation. */
export function addSelection(
  command: Command,
  statuses: readonly string[],
  confirmation = 'apply --all, which otherwise only counts',
): Command {
  command
    .option('--all', 'all with this name that match the filters; omit the ID')
    .addOption(new Option('--status <status>', 'only those with this status').choices(statuses))
  return addFilters(command).option('--yes', confirmation)
}

/** `operands` is the ID, unless `all` is set, and optionally the folder. @throws HF_USAGE */
export function readSelection(
  noun: string,
  operands: readonly string[],
  options: SelectionOptions,
  needAll: readonly string[] = ['status', 'tenant', 'error', 'yes'],
): { readonly id: string | undefined; readonly folder: string } {
  const { all = false } = options
  const [id, folder = '.', extra] = all ? [undefined, ...operands] : operands
  if ((id === undefined && !all) || extra !== undefined)
    throw new HoldfastError('HF_USAGE', { detail: `pass either the ID of one ${noun} or --all` })
  const unused = all ? undefined : needAll.find((name) => name in options)
  if (unused !== undefined)
    throw new HoldfastError('HF_USAGE', { detail: `--${unused} needs --all` })
  return { id, folder }
}
