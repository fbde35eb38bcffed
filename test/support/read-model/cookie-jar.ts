/** The cookies of one browser for one site. */
export class CookieJar {
  readonly #pairs = new Map<string, string>()

  get header(): string {
    return [...this.#pairs.values()].join('; ')
  }

  /** Applies `Set-Cookie` values. */
  store(cookies: readonly string[]): void {
    for (const cookie of cookies) {
      const name = cookie.slice(0, cookie.indexOf('='))
      if (cookie.includes('Max-Age=0')) this.#pairs.delete(name)
      else this.#pairs.set(name, cookie.slice(0, cookie.indexOf(';')))
    }
  }
}
