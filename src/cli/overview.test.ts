import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createProgram } from './program.ts'

test('`holdfast --help` fits on a screen of 24 lines and 80 columns, and names every command', async () => {
  const cli = await createProgram()
  let text = ''
  cli.configureOutput({ writeOut: (part) => void (text += part) }).outputHelp()
  const lines = text.trimEnd().split('\n')

  assert.match(text, /^ {2}dev {2,}run the system/m, 'holdfast-dev is installed')
  assert.ok(lines.length <= 24, text)
  assert.deepEqual(
    lines.filter(({ length }) => length > 80),
    [],
  )
  const everyday = lines.map((line) => /^ {2}(\S+)/.exec(line)?.[1])
  const listed = text.slice(text.indexOf('More commands:'), text.indexOf('Run `')).split(/[\s,]+/)
  for (const command of cli.commands)
    assert.ok([...everyday, ...listed].includes(command.name()), command.name())
})

test('the help of a command still lists its subcommands and options', async () => {
  const { commands } = await createProgram()

  const text = commands.find((each) => each.name() === 'sim')?.helpInformation() ?? ''

  assert.match(text, /--seeds <count>.*\n {2}init \[path\] +inspect a project/s)
})
