import { checkNames, type Names } from '../foundation/check-names.ts'
import { described } from '../foundation/described.ts'
import { DureError } from '../foundation/errors.ts'
import { nodeTracingHost } from '../runtime/node/node-tracing-host.ts'
import { registerTracer, type TraceSender } from '../tracing/tracer/register-tracer.ts'

export interface SendTracesOptions {
  /** The name of this program in traces and in the graph. */
  readonly service: string
  /** A node, or another collector of OTLP over HTTP. By default `http://127.0.0.1:4318/v1/traces`, where `dure up` listens. */
  readonly url?: string | undefined
  /** Sent with each request, for example `authorization`. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

const names: Names<SendTracesOptions> = { service: true, url: true, headers: true }
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/
const HEADER_VALUE = /^[\t -~\x80-\xff]*$/
const DEFAULT_URL = 'http://127.0.0.1:4318/v1/traces'

/**
 * Records the spans of this process and sends them each second, without an SDK of OpenTelemetry.
 *
 * ```ts
 * sendTraces({ service: 'orders' })
 * await using dure = await open({ connect: ['127.0.0.1:7001'], tracing: true })
 * ```
 *
 * While the collector is away, 10,000 spans wait and the process warns once. Errors: `invalid`, also when the process has a tracer already.
 */
export function sendTraces(options: SendTracesOptions): TraceSender {
  checkNames('the options of sendTraces', options, names)
  const { service, url = DEFAULT_URL, headers = {} } = options
  if (typeof service !== 'string' || service === '')
    throw new DureError(
      'invalid',
      `the service is ${described(service)}: give its name, as { service: 'orders' }`,
    )
  if (!/^https?:\/\//.test(url) || !URL.canParse(url))
    throw new DureError(
      'invalid',
      `the url for traces is not an HTTP address: give one such as ${DEFAULT_URL}`,
    )
  checkHeaders(headers)
  const address = new URL(url)
  if (address.pathname === '/') address.pathname = '/v1/traces'
  return registerTracer(nodeTracingHost(address, headers), service)
}

/** The errors show no value, because it may be a secret. */
function checkHeaders(headers: unknown): void {
  if (typeof headers !== 'object' || headers === null || Symbol.iterator in headers)
    throw new DureError(
      'invalid',
      `the headers for traces are not a plain object: give an object such as { authorization: 'Bearer …' }`,
    )
  for (const [name, value] of Object.entries(headers)) {
    if (!HEADER_NAME.test(name) || typeof value !== 'string' || !HEADER_VALUE.test(value))
      throw new DureError(
        'invalid',
        `the header ${described(name)} cannot be sent: give a name without spaces, and one line of ASCII text as its value`,
      )
  }
}
