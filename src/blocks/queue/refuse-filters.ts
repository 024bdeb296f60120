import { refuseArgument } from '../../ports/key-value/limits.ts'

/** Throws `invalid` if a call that applies to the whole queue got a filter. Ignoring it would affect more than was asked for. */
export function refuseFilters(call: string, options: object | undefined, advice: string): void {
  for (const name of ['key', 'state', 'id', 'after', 'limit'])
    if (options !== undefined && Reflect.get(Object(options), name) !== undefined)
      refuseArgument(`${call} applies to the whole queue, and has no option "${name}"`, advice)
}
