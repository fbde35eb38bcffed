/**
 * Implements `holdfast export`, which prints contracts as OpenAPI, AsyncAPI or a TypeScript client,
 * routes for proxies, event edges as broker permissions, and objectives as alerts and dashboards.
 */
import {
  generateAsyncApi,
  generateClient,
  generateOpenApi,
  generateReferencePage,
} from '../codegen/index.ts'
import { generateHttpRoutes, generateNginxRoutes, type HttpRouteOptions } from '../deploy/index.ts'
import { generateAlertRules, generateDashboard } from '../slo/index.ts'
import { generateRedisPermissions, HoldfastError, loadSystem, print } from 'holdfast/internal'
import { readSettings } from './export-deployment.ts'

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

/** Prints the API reference of a system as one HTML page. */
export async function exportReference(
  folder: string,
  { server }: { readonly server?: readonly string[] },
): Promise<void> {
  print(generateReferencePage(await loadSystem(folder), server))
}

/** Prints the public routes as nginx locations. @throws HF_USAGE (effect none) */
export async function exportNginx(folder: string): Promise<void> {
  print(generateNginxRoutes(await loadSystem(folder)))
}

/** Prints the public routes as HTTPRoutes. @throws HF_USAGE (effect none) */
export async function exportGatewayApi(folder: string, options: HttpRouteOptions): Promise<void> {
  const system = await loadSystem(folder)
  print(generateHttpRoutes(system, readSettings(folder, system), options).trimEnd())
}

/** Prints the Prometheus rule file of a system, or its Grafana dashboard. */
export async function exportMonitoring(
  kind: 'alerts' | 'dashboards',
  folder: string,
): Promise<void> {
  const system = await loadSystem(folder)
  if (kind === 'alerts') print(generateAlertRules(system))
  else print(JSON.stringify(generateDashboard(system), undefined, 2))
}

/**
 * Prints the Redis permissions that let each service use only its own event edges.
 *
 * @throws HF_USAGE (effect none) if the prefix could act as a wildcard or a separator.
 */
export async function exportRedisPermissions(
  folder: string,
  { prefix }: { readonly prefix?: string },
): Promise<void> {
  if (prefix !== undefined && !/^[\w:-]+$/.test(prefix)) {
    throw new HoldfastError('HF_USAGE', {
      detail: "--prefix may contain only letters, digits, '_', '-' and ':'",
    })
  }
  print(generateRedisPermissions(await loadSystem(folder), prefix))
}

/**
 * Prints a typed client for one service. The client works in browsers and any other runtime that
 * has `fetch`.
 *
 * @throws HF_USAGE (effect none) if the system has no service with that name.
 */
export async function exportClient(name: string, folder: string): Promise<void> {
  const system = await loadSystem(folder)
  const { services } = system
  const found = services.find((each) => each.name === name)
  if (found === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the system in ${folder} has no service named '${name}'`,
      fix: `Available services: ${services.map((each) => each.name).join(', ')}.`,
    })
  }
  print(generateClient(found.contract, system).trimEnd())
}
