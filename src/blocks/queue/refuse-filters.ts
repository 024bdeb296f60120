import { refuseArgument } from '../../ports/key-value/limits.ts'

/**
 * Throws `invalid` if a filter option is passed to a call that always applies to the whole queue. Ignoring the filter
 * would affect more jobs than the caller intended.
 */
export function refuseFilters(call: string, options: object | undefined, advice: string): void {
  for (const name of ['key', 'name', 'state', 'id', 'after', 'limit'])
    if (options !== undefined && Reflect.get(Object(options), name) !== undefined)
      refuseArgument(`${call} applies to the whole queue, and has no option "${name}"`, advice)
}
