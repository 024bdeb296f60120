import type { Context } from 'hono'
import * as z from 'zod'
import { DureError } from '../../foundation/errors.ts'
import type { NodeEnv } from './environment.ts'

/** Returns the query. A parameter with several values is an error, so that none is silently ignored. */
export function queryOf(c: Context): Record<string, string> {
  const query: Record<string, string> = Object.create(null)
  for (const [name, values = []] of Object.entries(c.req.queries())) {
    if (values.some((value) => value !== values[0]))
      throw new DureError('invalid', `the query has ${name} more than once: give it once`)
    query[name] = values[0]!
  }
  return query
}

/** Validates external input. Errors: `invalid`, listing every problem. */
export function parse<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
  what: string,
): z.output<Schema> {
  const result = schema.safeParse(input)
  if (result.success) return result.data
  const problems = result.error.issues.map(({ path, message }) =>
    path.length > 0 ? `${path.join('.')}: ${message}` : message,
  )
  const isUnknown = result.error.issues.some(({ code }) => code === 'unrecognized_keys')
  const known = isUnknown && schema instanceof z.ZodObject ? Object.keys(schema.shape) : []
  const advice = known.length > 0 ? `; the known names are ${known.join(', ')}` : ''
  throw new DureError('invalid', `${what} is invalid: ${problems.join('; ')}${advice}`)
}

/**
 * Extracts the key from the raw request path, because URL parsers resolve `..` and `.`, which a key may contain.
 */
export function keyInPath(c: Context<NodeEnv>, prefix: string): string {
  const url = c.env.incoming.url ?? ''
  const query = url.indexOf('?')
  const path = query === -1 ? url : url.slice(0, query)
  if (!path.startsWith(prefix))
    throw new DureError('invalid', `the path ${path} does not begin with ${prefix}`)
  try {
    return decodeURIComponent(path.slice(prefix.length))
  } catch {
    throw new DureError(
      'invalid',
      `the key in ${path} is not percent-encoded UTF-8: encode it with encodeURIComponent`,
    )
  }
}
