/**
 * Polls a route while a component is on the screen.
 *
 * Invariants:
 *   poll-follows-response: The next poll is scheduled only after a response, so a slow server is not overloaded.
 *   data-matches-parameters: Data is returned only for the current parameters, so a button never acts on the wrong
 *     item.
 *   failure-keeps-last-data: After a failure, the last data stays available beside the error.
 */
import { useEffect, useState } from 'preact/hooks'
import { Store, useStore } from '../store.ts'
import { type ParametersOf, request, type ResponseOf, type RouteName } from './client.ts'
import { token } from './token.ts'

/** While it is true, pages load once and do not poll. */
export const isPaused = new Store(false)

const changeCount = new Store(0)

/** Reloads every query now. Call it after a change. */
export function refreshQueries(): void {
  changeCount.set(changeCount.get() + 1)
}

/** All fields are unset until the first response. */
export interface Query<Data> {
  readonly data?: Data | undefined
  readonly error?: string | undefined
  /** The HTTP status of the error, or 0 if there was no response. */
  readonly status?: number | undefined
}

/** Loads a route, and again `intervalMs` after each response while the tab is visible. `Infinity` stops that. */
export function useQuery<Name extends RouteName & `GET ${string}`>(
  name: Name,
  parameters: ParametersOf<Name>,
  intervalMs: number | ((last: Query<ResponseOf<Name>>) => number) = 2_000,
): Query<ResponseOf<Name>> {
  const key = JSON.stringify([name, parameters, useStore(token)])
  const changes = useStore(changeCount)
  const [state, setState] = useState<Query<ResponseOf<Name>> & { readonly key?: string }>({})

  useEffect(() => {
    let isActive = true
    let timer: ReturnType<typeof setTimeout> | undefined
    async function load(): Promise<void> {
      const result = await request(name, parameters)
      if (!isActive) return
      setState((last) => ({ key, data: last.key === key ? last.data : undefined, ...result }))
      schedule(typeof intervalMs === 'number' ? intervalMs : intervalMs(result))
    }
    function schedule(delayMs: number): void {
      if (delayMs === Infinity) return
      timer = setTimeout(() => {
        // The status is always polled, because it shows whether the server is reachable.
        const isSkipped = document.hidden || (isPaused.get() && name !== 'GET /api/status')
        if (isSkipped) schedule(delayMs)
        else void load()
      }, delayMs)
    }
    void load()
    return () => {
      isActive = false
      clearTimeout(timer)
    }
  }, [key, changes])

  return state.key === key ? state : {}
}
