/**
 * Declares the workflow that orders the steps of a move, retries them and undoes them.
 */
import {
  command,
  compensation,
  contract,
  edge,
  query,
  type Workflow,
  workflow,
  sql,
  unchecked,
  voidSchema,
} from '../../../model/index.ts'

/** The workflow's state. Everything else is in `hf.move` and on the shards. */
interface MoveState {
  readonly id: string
}

/** The business error with which a step reverts the move. */
export const ABORTED = 'aborted'

let declared: Workflow<MoveState> | undefined

/** Returns the workflow. It is declared on first use, so that importing this module costs nothing. */
export function moveWorkflow(): Workflow<MoveState> {
  // A name with a dot cannot be declared, so it cannot conflict with a workflow of the application.
  return (declared ??= { ...declare(), name: 'holdfast.move' })
}

function declare(): Workflow<MoveState> {
  const step = { input: unchecked<MoveState>(), refuses: { [ABORTED]: voidSchema } }
  const change = command({ ...step, idempotencyKey: ({ id }) => id })
  // These steps wait for or examine what `prepare` has set up, so they have nothing to undo.
  const observation = query({ ...step, output: voidSchema })
  const operations = contract('mover', {
    prepare: change,
    undo: compensation('prepare'),
    copy: observation,
    catchUp: observation,
    verify: observation,
    cutOver: change,
    cleanUp: change,
  })
  const mover = edge(operations, {
    deadline: '60s',
    only: ['prepare', 'undo', 'copy', 'catchUp', 'verify', 'cutOver', 'cleanUp'],
  })
  const input = ({ id }: MoveState): MoveState => ({ id })
  // The declaration only types local steps, and this workflow has none.
  const database = sql({ migrations: new URL('file:///') })
  return workflow(operations, database, {
    name: 'move',
    state: unchecked<MoveState>(),
    id: ({ id }) => id,
    timeout: '30d',
    retry: { maxAttempts: 6, maxDelay: '2s', maxDuration: '300d' },
    steps: (steps) =>
      steps
        .call('prepare', mover.prepare, { input, compensate: mover.undo })
        .call('copy', mover.copy, { input })
        .call('catch-up', mover.catchUp, { input })
        .call('verify', mover.verify, { input })
        .pivot('cut-over', mover.cutOver, { input })
        .call('clean-up', mover.cleanUp, { input }),
  })
}
