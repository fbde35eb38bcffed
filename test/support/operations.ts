/**
 * Runs operator actions on a host in this process, as its admin API would.
 */
import assert from 'node:assert/strict'
import { FEATURES, type OperationResults } from '../../packages/holdfast/src/serve/extensions.ts'
import {
  registerOperations,
  runOperation,
} from '../../packages/holdfast/src/core/operate/registry.ts'
import { databasesOf, type ServiceHost } from '../../packages/holdfast/src/services/host/host.ts'

/** Runs one operation with a token that may write, or with a read-only one. */
export async function runOnHost<Name extends keyof OperationResults>(
  host: ServiceHost,
  name: Name,
  parameters: object = {},
  { canWrite = true } = {},
): Promise<OperationResults[Name]> {
  const operation = registerOperations(FEATURES).get(name) ?? assert.fail()
  const running = databasesOf(host)
  const databases = running.all.map(({ context }) => context.database)
  const target = { ...running.first.context, databases, running }
  const token = { name: 'test', secret: '', canWrite }
  // The name determines the result type.
  return (await runOperation(operation, target, parameters, token)) as OperationResults[Name]
}
