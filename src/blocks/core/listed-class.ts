/** How many causes of an error are searched. */
const DEPTH_MAX = 5

/** Returns an error and its causes. A value whose `cause` cannot be read ends the list. */
export function withCauses(error: unknown): object[] {
  const chain: object[] = []
  try {
    for (
      let each = error;
      typeof each === 'object' && each !== null && chain.length < DEPTH_MAX;
      each = (each as Error).cause
    )
      chain.push(each)
  } catch {
    // The errors so far are all that can be known.
  }
  return chain
}

/** Returns the name in `names` that is the `name` of the error, or that of its class or a superclass. */
export function listedClassOf(error: object, names: readonly string[]): string | undefined {
  try {
    const own: unknown[] = [(error as Error).name]
    for (let each = Object.getPrototypeOf(error); each !== null; each = Object.getPrototypeOf(each))
      own.push(each.constructor?.name)
    return names.find((name) => own.includes(name))
  } catch {
    // A value that cannot be inspected, such as a revoked proxy, belongs to no class.
    return undefined
  }
}
