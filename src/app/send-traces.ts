import { checkNames, type Names } from '../foundation/check-names.ts'
import { DureError } from '../foundation/errors.ts'
import { described } from '../foundation/text/described.ts'
import { nodeTracingHost } from '../runtime/node/node-tracing-host.ts'
import { registerTracer, type TraceSender } from '../tracing/tracer/register-tracer.ts'

export interface SendTracesOptions {
  /** The name of this program in traces and in the service graph. */
  readonly service: string
  /** The OTLP/HTTP endpoint of a Dure node or of another collector. The default is `http://127.0.0.1:4318/v1/traces`, where `dure up` listens. */
  readonly url?: string | undefined
  /** Sent with each request, for example `authorization`. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

const optionNames: Names<SendTracesOptions> = { service: 'string', url: 'string', headers: 'object' }
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/
const HEADER_VALUE = /^[\t -~\x80-\xff]*$/
const DEFAULT_URL = 'http://127.0.0.1:4318/v1/traces'

/**
 * Records the spans of this process and exports them every second, without an OpenTelemetry SDK.
 *
 * ```ts
 * sendTraces({ service: 'orders' })
 * const dure = await open({ connect: ['127.0.0.1:7001'], tracing: true })
 * ```
 *
 * While the collector is unreachable, up to 10,000 spans are buffered and the process warns once.
 *
 * Errors: `invalid` for invalid options, or when the process already has a tracer.
 */
export function sendTraces(options: SendTracesOptions): TraceSender {
  checkNames('the options of sendTraces', options, optionNames)
  const { service, url = DEFAULT_URL, headers = {} } = options
  if (typeof service !== 'string' || service === '')
    throw new DureError(
      'invalid',
      `the service is ${described(service)}: pass its name, for example { service: 'orders' }`,
    )
  if (!/^https?:\/\//.test(url) || !URL.canParse(url))
    throw new DureError(
      'invalid',
      `the url for traces is not an HTTP address: pass one such as ${DEFAULT_URL}`,
    )
  checkHeaders(headers)
  const address = new URL(url)
  if (address.pathname === '/') address.pathname = '/v1/traces'
  return registerTracer(nodeTracingHost(address, headers), service)
}

/** Validates the `headers` option. The error messages omit header values, which may be secrets. */
function checkHeaders(headers: unknown): void {
  if (typeof headers !== 'object' || headers === null || Symbol.iterator in headers)
    throw new DureError(
      'invalid',
      `the headers for traces are not a plain object: pass an object such as { authorization: 'Bearer …' }`,
    )
  for (const [name, value] of Object.entries(headers)) {
    if (!HEADER_NAME.test(name) || typeof value !== 'string' || !HEADER_VALUE.test(value))
      throw new DureError(
        'invalid',
        `the header ${described(name)} cannot be sent: use a name without spaces, and one line of ASCII text as its value`,
      )
  }
}
