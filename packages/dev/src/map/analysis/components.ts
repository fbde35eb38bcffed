/**
 * Finds the strongly connected components of a directed graph, which are the sets of nodes that can
 * all reach each other.
 *
 * Invariants:
 *   one-component-per-node: Every node is in exactly one component.
 *   reachable-components-come-first: A component is listed before all components that can reach it.
 *
 * Source: Tarjan, "Depth-first search and linear graph algorithms" (1972). An explicit stack
 * replaces recursion, so that a chain of 100,000 nodes does not overflow the call stack.
 */

interface Frame {
  readonly node: number
  next: number
}

/** Returns the components of the graph in which node `n` has edges to the nodes `targets[n]`. */
export function stronglyConnectedComponents(targets: readonly (readonly number[])[]): number[][] {
  const search = new TarjanSearch(targets)
  for (const node of targets.keys()) search.visit(node)
  return search.components
}

class TarjanSearch {
  readonly components: number[][] = []
  readonly #targets: readonly (readonly number[])[]
  readonly #index: number[] = []
  readonly #lowLink: number[] = []
  readonly #stack: number[] = []
  readonly #isOnStack: boolean[] = []
  readonly #frames: Frame[] = []
  #count = 0

  constructor(targets: readonly (readonly number[])[]) {
    this.#targets = targets
  }

  visit(root: number): void {
    if (this.#index[root] !== undefined) return
    this.#enter(root)
    for (let frame = this.#frames.at(-1); frame !== undefined; frame = this.#frames.at(-1)) {
      const target = this.#targets[frame.node]?.[frame.next]
      frame.next += 1
      if (target === undefined) this.#leave(frame.node)
      else if (this.#index[target] === undefined) this.#enter(target)
      else if (this.#isOnStack[target] === true)
        this.#updateLowLink(frame.node, this.#index[target])
    }
  }

  #enter(node: number): void {
    this.#index[node] = this.#count
    this.#lowLink[node] = this.#count
    this.#count += 1
    this.#stack.push(node)
    this.#isOnStack[node] = true
    this.#frames.push({ node, next: 0 })
  }

  #leave(node: number): void {
    this.#frames.pop()
    const lowLink = this.#lowLink[node] ?? 0
    const parent = this.#frames.at(-1)
    if (parent !== undefined) this.#updateLowLink(parent.node, lowLink)
    if (lowLink === this.#index[node]) this.#popComponent(node)
  }

  #updateLowLink(node: number, bound: number): void {
    this.#lowLink[node] = Math.min(this.#lowLink[node] ?? bound, bound)
  }

  #popComponent(root: number): void {
    const members = this.#stack.splice(this.#stack.lastIndexOf(root))
    for (const each of members) this.#isOnStack[each] = false
    this.components.push(members)
  }
}
