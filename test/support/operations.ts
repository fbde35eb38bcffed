/**
 * Runs operator actions on a host in this process, as its admin API would.
 */
import assert from 'node:assert/strict'
import { type OperationResults, SERVICE_OPERATIONS } from '../../src/serve/extensions.ts'
import { registerOperations, runOperation } from '../../src/core/operate/registry.ts'
import { type ServiceHost, targetOf } from '../../src/services/host/host.ts'

/** Runs one operation with a token that may write, or with a read-only one. */
export async function runOnHost<Name extends keyof OperationResults>(
  host: ServiceHost,
  name: Name,
  parameters: object = {},
  { canWrite = true } = {},
): Promise<OperationResults[Name]> {
  const operation = registerOperations(SERVICE_OPERATIONS).get(name) ?? assert.fail()
  const token = { name: 'test', secret: '', canWrite }
  // The name determines the result type.
  return (await runOperation(
    operation,
    targetOf(host),
    parameters,
    token,
  )) as OperationResults[Name]
}
