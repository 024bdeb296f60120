import { refuseArgument } from '../ports/key-value/limits.ts'

const READ_METHODS = ['arrayBuffer', 'blob', 'text', 'formData', 'json'] as const

interface HonoRequest {
  readonly raw: Request
  /** The result of each method that has read the body, or a promise of it. */
  readonly bodyCache: Partial<Record<(typeof READ_METHODS)[number], unknown>>
  header(name: string): string | undefined
}

/**
 * Returns a copy of the body, from Hono's cache if a middleware has consumed the stream. Hono 4.0 itself can read a
 * body again only with the method that read it first. Returns undefined if no copy was kept.
 */
export async function bodyCopy(req: HonoRequest): Promise<Request | Response | undefined> {
  if (!req.raw.bodyUsed) return req.raw.clone()
  if (req.header('content-length') === '0') return new Response()
  for (const method of READ_METHODS) {
    // Hono also caches a failed read, whose error went to the middleware that made it.
    const body = await Promise.resolve(req.bodyCache[method]).catch(() => undefined)
    if (body === undefined) continue
    if (method === 'json') return Response.json(body)
    // As multipart, a URL-encoded form would get a random boundary, and so differ from its retry.
    const isUrlEncoded = method === 'formData' && !/^multipart\//i.test(req.header('content-type') ?? '')
    return new Response(
      isUrlEncoded
        ? new URLSearchParams([...(body as Iterable<[string, string]>)])
        : (body as RequestInit['body']),
    )
  }
  return undefined
}

export const readableBody = async (req: HonoRequest): Promise<Request | Response> =>
  (await bodyCopy(req)) ??
  refuseArgument(
    'a middleware has consumed the body',
    'read it with c.req.text() instead, which keeps a copy',
  )
