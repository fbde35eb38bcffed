/** Reads each section of the public surface from the code that defines it. */
import type { Command } from 'commander'
import { createCommand } from '../../packages/create-holdfast/src/choices.ts'
import { catalog } from '../../src/core/base/errors/catalog.ts'
import { createProgram } from '../../src/cli/program.ts'
import { entryFiles, isOurs, ts } from '../compiler.ts'
import { findOptions } from './options.ts'

/** The names in these families are variables wherever they occur, because helpers read most of them. */
const VARIABLE_FAMILY = /^(?:HOLDFAST|DATABASE|OTEL)_[A-Z_\d*]+$/
const ENVIRONMENT = /\b(?:env|environment)$/
const CREATE_TABLE = /\bcreate\s+(?:unlogged\s+)?table\s+(?:if not exists\s+)?(hf\w*\.[\w*]+)/gi

/** Returns the names in each section, in any order and possibly repeated. */
export async function readSections(
  program: ts.Program,
): Promise<Record<string, readonly string[]>> {
  const checker = program.getTypeChecker()
  const exports = exportsOf(program, entryFiles())
  const values = exports.filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Value)
  const commands = [await createProgram(), createCommand()].flatMap(withSubcommands)
  const strings = program.getSourceFiles().filter(isOurs).flatMap(stringsOf)
  return {
    'Exported values': values.map(({ name }) => name),
    'Exported types': exports.filter((each) => !values.includes(each)).map(({ name }) => name),
    'Experimental values': values
      .filter(({ symbol }) => symbol.getJsDocTags().some(({ name }) => name === 'experimental'))
      .map(({ name }) => name),
    Options: findOptions(
      checker,
      values.map(({ symbol }) => symbol),
    ),
    Commands: commands.map(pathOf),
    'Command-line flags': listFlags(commands),
    // A name that ends in an underscore is a prefix.
    'Environment variables': strings.filter(isVariable).map(({ text }) => text.replace(/_$/, '_*')),
    'Error codes': Object.keys(catalog),
    // Some tables, such as the one that records migrations, are created outside of a migration.
    Tables: strings.flatMap(({ text }) =>
      [...text.matchAll(CREATE_TABLE)].map(([, name = '']) => name),
    ),
    'Internal exports': exportsOf(program, entryFiles('internal')).map(({ name }) => name),
  }
}

function exportsOf(
  program: ts.Program,
  files: ReadonlyMap<string, string>,
): readonly { readonly name: string; readonly symbol: ts.Symbol }[] {
  const checker = program.getTypeChecker()
  return [...files].flatMap(([entryPoint, path]) => {
    const file = program.getSourceFile(path)
    const module = file && checker.getSymbolAtLocation(file)
    if (module === undefined) throw new Error(`${path} is not a module.`)
    return checker.getExportsOfModule(module).map((symbol) => ({
      name: `${entryPoint} ${symbol.name}`,
      symbol: symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
    }))
  })
}

/** Returns one line for each distinct flag, with the commands that have it. */
function listFlags(commands: readonly Command[]): readonly string[] {
  const uses = commands.flatMap((command) =>
    command.options.map(({ long, flags }) => ({ flag: long ?? flags, command: pathOf(command) })),
  )
  return [...Map.groupBy(uses, ({ flag }) => flag)].map(
    ([flag, ofFlag]) =>
      `${flag}: ${ofFlag
        .map(({ command }) => command)
        .toSorted()
        .join(', ')}`,
  )
}

function withSubcommands(command: Command): readonly Command[] {
  return [command, ...command.commands.flatMap(withSubcommands)]
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}

/** A string in the source, with `*` for each computed part. */
interface SourceString {
  readonly text: string
  readonly parent: ts.Node
}

function stringsOf(file: ts.SourceFile): readonly SourceString[] {
  const found: SourceString[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isStringLiteralLike(node)) found.push({ text: node.text, parent: node.parent })
    if (ts.isTemplateExpression(node)) {
      const parts = [node.head, ...node.templateSpans.map(({ literal }) => literal)]
      found.push({ text: parts.map(({ text }) => text).join('*'), parent: node.parent })
    }
    node.forEachChild(visit)
  }
  visit(file)
  return found
}

/** Also recognizes `env['NAME']`, `read(env, 'NAME')` and `const PROXY_VARIABLES = ['NAME']`. */
function isVariable({ text, parent }: SourceString): boolean {
  if (VARIABLE_FAMILY.test(text)) return true
  if (!/^\w+$/.test(text)) return false
  if (ts.isElementAccessExpression(parent)) return ENVIRONMENT.test(parent.expression.getText())
  if (ts.isCallExpression(parent)) return ENVIRONMENT.test(parent.arguments[0]?.getText() ?? '')
  const owner = ts.isArrayLiteralExpression(parent) ? parent.parent : parent
  return ts.isVariableDeclaration(owner) && /VARIABLES?$/.test(owner.name.getText())
}
