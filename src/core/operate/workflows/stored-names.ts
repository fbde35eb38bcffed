/**
 * Lets operators use the current name of a renamed workflow, whose runs are stored under its `storedName`.
 */
import type { AdminOperations, OperationCall } from '../operation.ts'
import { Parameters } from '../parameters.ts'

/** Returns operations that accept both names of a workflow, and run the given ones with its stored name. */
export function withStoredNames<Results>(
  operations: AdminOperations<Results>,
): AdminOperations<Results> {
  const wrapped: { -readonly [Name in keyof Results]: AdminOperations<Results>[Name] } = {
    ...operations,
  }
  for (const name in operations) {
    const operation = operations[name]
    wrapped[name] = { ...operation, run: (call) => operation.run(toStoredNames(call)) }
  }
  return wrapped
}

function toStoredNames(call: OperationCall): OperationCall {
  const values = call.parameters.all()
  const workflow = call.work.workflows.find(({ name }) => name === values['name'])
  if (workflow !== undefined) values['name'] = workflow.storedName
  return { ...call, parameters: new Parameters(values, Object.keys(values)) }
}
