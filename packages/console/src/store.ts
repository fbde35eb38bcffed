/**
 * A value that lives outside the component tree, such as the token, and the hook that reads it.
 */
import { useLayoutEffect, useState } from 'preact/hooks'

/** Holds one value and notifies the components that use it. */
export class Store<Value> {
  readonly listeners = new Set<() => void>()
  #value: Value

  constructor(value: Value) {
    this.#value = value
  }

  get(): Value {
    return this.#value
  }

  set(value: Value): void {
    this.#value = value
    for (const listener of this.listeners) listener()
  }
}

/** Returns the store's value, and renders the component again when it changes. */
export function useStore<Value>(store: Store<Value>): Value {
  const [, setVersion] = useState(0)
  useLayoutEffect(() => {
    const listener = () => setVersion((version) => version + 1)
    store.listeners.add(listener)
    return () => void store.listeners.delete(listener)
  }, [store])
  return store.get()
}
