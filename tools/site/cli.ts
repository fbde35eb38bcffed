/**
 * Generates the CLI reference from the definitions of the commands.
 */
import type { Command } from 'commander'
import { createProgram, withSubcommands } from '../../src/cli/program.ts'

/** Returns a Markdown section for each command. */
export async function renderCommands(): Promise<string> {
  const { commands } = await createProgram()
  return commands
    .flatMap((command) => withSubcommands(command))
    .flatMap(renderCommand)
    .join('\n\n')
}

function renderCommand(command: Command): readonly string[] {
  const isTopLevel = command.parent?.parent === null
  const heading = [
    `${isTopLevel ? '##' : '###'} ${pathOf(command)}`,
    sentence(command.description()),
  ]
  if (command.commands.length > 0 && command.registeredArguments.length === 0) return heading
  const help = command.createHelp()
  const rows = [
    ...command.registeredArguments.map((each) => [each.name(), help.argumentDescription(each)]),
    ...command.options.map((each) => [
      each.flags,
      (each.mandatory ? 'Required: ' : '') + help.optionDescription(each),
    ]),
  ].map(([name, text = '']) =>
    `| \`${name}\` | ${sentence(text)} |`.replaceAll(/(?<=\S)\|/g, '\\|'),
  )
  const notes = notesOf(command)
  return [
    ...heading,
    `\`\`\`sh\n${help.commandUsage(command)}\n\`\`\``,
    rows.length === 0 ? '' : ['| Argument or option | Meaning |', '| - | - |', ...rows].join('\n'),
    notes === '' ? '' : `\`\`\`text\n${notes}\n\`\`\``,
  ]
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}

/** Returns the text that `--help` prints after the options. */
function notesOf(command: Command): string {
  let output = ''
  command.configureOutput({ writeOut: (text) => void (output += text) }).outputHelp()
  return output.replace(command.helpInformation(), '').trim()
}

function sentence(text: string): string {
  const escaped = text.replaceAll(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
  return text === '' ? '' : `${escaped.charAt(0).toUpperCase()}${escaped.slice(1)}.`
}
