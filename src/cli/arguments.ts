/**
 * Command-line arguments and options that several commands share.
 */

/** The `--json` option. */
export const JSON_OPTION = ['--json', 'print JSON'] as const

/** The optional project folder argument. */
export const FOLDER_ARGUMENT = [
  '[folder]',
  'folder that contains jobs.ts or system.ts',
  '.',
] as const

/** The author of a change that is recorded. */
export const BY_OPTION = [
  '--by <name>',
  'name to record in the history (default: your user name)',
] as const

/** The reason for a change that is recorded. */
export const REASON_OPTION = ['--reason <text>', 'why; recorded in the audit log'] as const

/** Collects the values of an option that can be given several times. */
export function collect(value: string, earlier: readonly string[] | undefined): string[] {
  return [...(earlier ?? []), value]
}

/** The option that accepts a risk of a repair. */
export const ALLOW_OPTION: readonly [flags: string, help: string, parse: typeof collect] = [
  '--allow <risk>',
  'accept a risk that a refusal has named: duplicate, compensated, handled or canceled',
  collect,
]
