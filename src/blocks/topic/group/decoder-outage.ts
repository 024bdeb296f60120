import { fieldOf } from '../../../foundation/error-details.ts'
import { isTransient } from '../../core/classify-error.ts'
import { withCauses } from '../../core/listed-class.ts'
import { NO_CONNECTION } from '../../service/network-error.ts'

/** The error codes of Node.js, undici and axios for a request that got no complete response. */
const NO_RESPONSE: ReadonlySet<unknown> = new Set([
  'ECONNRESET',
  'ECONNABORTED',
  'EPIPE',
  'ETIMEDOUT',
  'UND_ERR_SOCKET',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_BODY_TIMEOUT',
  'ERR_NETWORK',
  'ERR_CANCELED',
  'ERR_BAD_RESPONSE',
])

/**
 * Whether an error of `decode` or of a schema shows that a service, such as a schema registry, could not answer. Any other
 * error is blamed on the record, so a run of malformed records never opens the circuit breaker.
 *
 * Messages are not searched for words such as "timeout", because the messages of parsers quote the record.
 */
export const isDecoderOutage = (error: unknown): boolean =>
  withCauses(error).some((each) => isTransient(each) || hasNoResponse(each) || hasOutageStatus(each))

function hasNoResponse(error: object): boolean {
  const [name, message] = [fieldOf(error, 'name'), fieldOf(error, 'message')]
  if (name === 'TimeoutError' || name === 'AbortError') return true
  if (name === 'TypeError' && message === 'fetch failed') return true
  // @kafkajs/confluent-schema-registry reports a network error as status 400, without a code or a cause.
  if (name === 'ResponseError' && typeof message === 'string' && / - Error, status 400\b/.test(message))
    return true
  const code = fieldOf(error, 'code')
  return NO_RESPONSE.has(code) || NO_CONNECTION.has(code)
}

/** An unknown schema id is a 404, which is the record's fault. */
function hasOutageStatus(error: object): boolean {
  return [error, fieldOf(error, 'response')]
    .flatMap((holder) => [fieldOf(holder, 'status'), fieldOf(holder, 'statusCode')])
    .some((status) => typeof status === 'number' && /^(408|429|5\d\d)$/.test(String(status)))
}
