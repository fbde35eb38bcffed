/**
 * Implements `holdfast import openapi FILE`, which generates the contract of an external service.
 *
 * The generated module goes to standard output, so that it can be redirected to a file. Warnings
 * about skipped operations go to standard error.
 *
 * Exit codes: 0 on success; 2 if the file or an option is invalid, or if nothing was imported.
 */
import { basename } from 'node:path'
import { HoldfastError, paint, print } from 'holdfast/internal'
import { importOpenApi } from '../codegen/index.ts'
import { readDocument } from '../sim/index.ts'

interface ImportOptions {
  readonly name?: string
  readonly operation?: readonly string[]
  readonly tag?: readonly string[]
  readonly idempotencyHeader?: string
  readonly trustResponses?: boolean
}

/** The names that the generated module cannot give to its constant. */
const RESERVED_NAMES = new Set(
  (
    'z command contract query openObject openEnum decimal trusted arguments await break case catch ' +
    'class const continue debugger default delete do else enum eval export extends false finally for function ' +
    'if implements import in instanceof interface let new null package private protected public ' +
    'return static super switch this throw true try typeof undefined var void while with yield'
  ).split(' '),
)

/** Prints the contract generated from an OpenAPI document in JSON or YAML. */
export async function importContract(file: string, options: ImportOptions): Promise<void> {
  const { name = defaultName(file), operation: operations, tag: tags, ...others } = options
  if (!/^[a-z][A-Za-z0-9]{0,62}$/.test(name) || RESERVED_NAMES.has(name)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `'${name}' is not a valid contract name`,
      fix: 'Pass --name with up to 63 letters and digits, starting with a lowercase letter. It must not be a reserved word.',
    })
  }
  const document = await readDocument(file)
  const generated = importOpenApi(document, name, { operations, tags, ...others })
  if (typeof generated === 'string') {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be imported: ${generated}`,
      fix: 'Pass an OpenAPI 2.0, 3.0 or 3.1 document, and select operations that use JSON or forms.',
    })
  }
  print(generated.text.trimEnd())
  for (const each of generated.warnings)
    print(paint('yellow', each, process.stderr), process.stderr)
  const { operations: imported, selectedCount } = generated
  print(`Imported ${imported.length} of ${selectedCount} operations.`, process.stderr)
}

/** Returns `parcels` for `./api/parcels.openapi.json`. */
function defaultName(file: string): string {
  return basename(file).split('.', 1)[0] ?? ''
}
