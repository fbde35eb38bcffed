/**
 * Implements `holdfast export`, which prints contracts as OpenAPI, AsyncAPI or a TypeScript client.
 */
import { generateAsyncApi, generateClient, generateOpenApi } from '../codegen/index.ts'
import { HoldfastError, loadSystem, print } from 'holdfast/internal'

/** Prints the operations of a system as OpenAPI 3.1, or its events as AsyncAPI 3. */
export async function exportDocument(
  kind: 'openapi' | 'asyncapi',
  folder: string,
  { internal, server }: { readonly internal?: boolean; readonly server?: readonly string[] } = {},
): Promise<void> {
  const system = await loadSystem(folder)
  const document =
    kind === 'openapi'
      ? generateOpenApi(system, { internal, servers: server })
      : generateAsyncApi(system)
  print(JSON.stringify(document, undefined, 2))
}

/**
 * Prints a typed client for one service. The client works in browsers and any other runtime that
 * has `fetch`.
 *
 * @throws HF_USAGE (effect none) if the system has no service with that name.
 */
export async function exportClient(name: string, folder: string): Promise<void> {
  const { services, http } = await loadSystem(folder)
  const found = services.find((each) => each.name === name)
  if (found === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the system in ${folder} has no service named '${name}'`,
      fix: `Available services: ${services.map((each) => each.name).join(', ')}.`,
    })
  }
  print(generateClient(found.contract, http.basePath).trimEnd())
}
