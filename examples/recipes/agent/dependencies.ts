/**
 * The agent's database and its model.
 */
import { dependency } from 'holdfast'
import { sql } from 'holdfast/services'

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** The part of a model's SDK that the agent uses. A reply without an action is the last one. */
export interface Model {
  reply(
    history: readonly string[],
    onToken: (token: string) => void,
    signal: AbortSignal,
  ): Promise<{ readonly text: string; readonly action?: string | undefined }>
}

export const model = dependency('model', (): Model => ({
  async reply(_history, onToken) {
    onToken('Done.')
    return { text: 'Done.' }
  },
}))
