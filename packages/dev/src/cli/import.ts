/**
 * Implements `holdfast import openapi FILE`, which generates the contract of an external service.
 *
 * The generated module goes to standard output, so that it can be redirected to a file. Warnings
 * about skipped operations go to standard error.
 *
 * Exit codes: 0 on success; 2 if the file or the name is invalid.
 */
import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { HoldfastError, paint, print } from 'holdfast/internal'
import { importOpenApi } from '../codegen/index.ts'

interface ImportOptions {
  readonly name?: string
}

/** Prints the contract generated from an OpenAPI 3.1 document in JSON. */
export async function importContract(file: string, options: ImportOptions): Promise<void> {
  const name = options.name ?? defaultName(file)
  if (!/^[a-z][A-Za-z0-9]{0,62}$/.test(name)) {
    throw new HoldfastError('HF_USAGE', {
      detail: `'${name}' is not a valid contract name`,
      fix: 'Pass --name with up to 63 letters and digits, starting with a lowercase letter.',
    })
  }
  const generated = importOpenApi(await readDocument(file), name)
  if (typeof generated === 'string') {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be imported: ${generated}`,
      fix: 'Pass an OpenAPI 3.1 document.',
    })
  }
  print(generated.text.trimEnd())
  for (const each of generated.warnings)
    print(paint('yellow', each, process.stderr), process.stderr)
}

/** Returns `parcels` for `./api/parcels.openapi.json`. */
function defaultName(file: string): string {
  return basename(file).split('.', 1)[0] ?? ''
}

async function readDocument(file: string): Promise<unknown> {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be read`,
      fix: 'Check that the file exists.',
      cause,
    })
  })
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} is not valid JSON`,
      fix: 'If the file is YAML, convert it first: `yq -o json api.yaml > api.json`.',
      cause,
    })
  }
}
