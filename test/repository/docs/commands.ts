/**
 * Checks the `holdfast` commands that a page shows against the real command definitions.
 */
import { CommanderError } from 'commander'
import { createProgram, withSubcommands } from '../../../src/cli/program.ts'

const INVOCATION =
  /(?:^|[(;&|]|\$ )\s*(?:\w+=\S+ +)*(?:npx (?:--no-install )?holdfast|npm run (?:-s )?holdfast(?: -s)? --|holdfast|node .*\.bin\/holdfast) +(.*)/gm
const WORD = /'[^']*'|"[^"]*"|<[\w -]+>|[^\s);]+|[);]/g
const END = /^(?:#.*|[);|&]+|\d?>.*|<)$/

/** Returns the arguments of each `holdfast` command in a shell script. */
export function invocationsOf(script: string): readonly (readonly string[])[] {
  return [...script.replaceAll('\\\n', ' ').matchAll(INVOCATION)].flatMap(([, rest = '']) => {
    const words: readonly string[] = rest.match(WORD) ?? []
    const end = words.findIndex((word) => END.test(word))
    if (end === -1) return [words]
    const after = words[end]?.startsWith('#') ? [] : words.slice(end)
    return [words.slice(0, end), ...invocationsOf(after.join(' '))]
  })
}

/**
 * Parses a command line without running it, and returns the usage error, if any. A mention in a
 * sentence (`isPartial`) may leave out what is required.
 */
export async function findUsageError(
  words: readonly string[],
  isPartial = false,
): Promise<string | undefined> {
  const program = await createProgram()
  for (const command of withSubcommands(program)) {
    command.configureOutput({ writeOut() {}, writeErr() {} })
    // A command with arguments has an action, even if it also has subcommands.
    if (command.commands.length === 0 || command.registeredArguments.length > 0)
      command.action(() => {})
    if (isPartial) for (const option of command.options) option.mandatory = false
  }
  try {
    await program.parseAsync(words, { from: 'user' })
    return undefined
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    const isIncomplete = /\.(help|missingArgument|optionMissingArgument)$/.test(error.code)
    if (error.exitCode === 0 || (isPartial && isIncomplete)) return undefined
    return `holdfast ${words.join(' ')}: ${error.message}`
  }
}
