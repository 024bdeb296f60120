import type { Context } from 'hono'
import { documentText } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { readBody } from './body.ts'
import type { NodeEnv } from './environment.ts'

/** Parses the body as JSON, without validating it. `example` appears in the error message. */
export async function readJson(c: Context<NodeEnv>, example: string): Promise<unknown> {
  // CSRF protection: a browser needs a CORS preflight to send this content type, and the node never grants one.
  if (c.req.header('content-type')?.split(';')[0]?.trim() !== 'application/json') {
    throw new DureError(
      'invalid',
      'the content type is not application/json: add -H "content-type: application/json"',
    )
  }
  const body = documentText(await readBody(c))
  try {
    return JSON.parse(body)
  } catch (cause) {
    throw new DureError('invalid', `the body is not JSON: send for example ${example}`, { cause })
  }
}
