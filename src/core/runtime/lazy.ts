/**
 * Builds a member of a handler's context when it is first used, because most handlers use few of them.
 *
 * The member is a proxy, so the context remains a plain object that is cheap to spread. `create` can run in any async
 * context, and after the handler has returned.
 *
 * Rejected alternative: getters. Defining them on each context takes as long as building the members.
 */

/** Forwards every operation to the result of `create`. */
class Forwarder implements ProxyHandler<object> {
  readonly #create: () => object
  #created: object | undefined

  constructor(create: () => object) {
    this.#create = create
  }

  get #value(): object {
    return (this.#created ??= this.#create())
  }

  get(_: object, name: PropertyKey): unknown {
    return Reflect.get(this.#value, name)
  }

  has(_: object, name: PropertyKey): boolean {
    return name in this.#value
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.#value)
  }

  getOwnPropertyDescriptor(_: object, name: PropertyKey): PropertyDescriptor | undefined {
    return Reflect.getOwnPropertyDescriptor(this.#value, name)
  }

  defineProperty(_: object, name: PropertyKey, descriptor: PropertyDescriptor): boolean {
    return Reflect.defineProperty(this.#value, name, descriptor)
  }

  apply(_: object, self: unknown, args: unknown[]): unknown {
    return Reflect.apply(Object(this.#value), self, args)
  }
}

/** Returns an object that behaves like the result of `create`. */
export function lazyObject<T extends object>(create: () => T): T {
  // The proxy forwards to a `T`.
  return new Proxy({}, new Forwarder(create)) as T
}

/** Returns a function that behaves like the result of `create`, and has its properties. */
export function lazyFunction<T extends (...args: never) => unknown>(create: () => T): T {
  // The proxy forwards to a `T`.
  return new Proxy(() => {}, new Forwarder(create)) as T
}
