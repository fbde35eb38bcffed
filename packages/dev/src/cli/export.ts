/**
 * Implements `holdfast export`, which prints contracts as OpenAPI or a TypeScript client,
 * routes for nginx, event edges as broker permissions, and objectives as alerts and dashboards.
 */
import { generateClient, generateOpenApi } from '../codegen/index.ts'
import { generateNginxRoutes } from '../deploy/index.ts'
import { generateAlertRules, generateDashboard } from '../slo/index.ts'
import { generateRedisPermissions, HoldfastError, loadSystem, print } from 'holdfast/internal'

/** Prints the operations of a system as OpenAPI 3.1. */
export async function exportOpenApi(
  folder: string,
  { internal, server }: { readonly internal?: boolean; readonly server?: readonly string[] },
): Promise<void> {
  const document = generateOpenApi(await loadSystem(folder), { internal, servers: server })
  print(JSON.stringify(document, undefined, 2))
}

/** Prints the public routes as nginx locations. @throws HF_USAGE (effect none) */
export async function exportNginx(folder: string): Promise<void> {
  print(generateNginxRoutes(await loadSystem(folder)))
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
