import type { TraceSummary } from '../../../server/traces/traces-json.ts'
import type { Messages } from './messages/en.ts'

/** The finding of a trace in the page's language. */
export function findingText(
  { finding_parts: parts }: Pick<TraceSummary, 'finding_parts'>,
  { span, call, failed, slow, usually }: Messages['traces'],
): string {
  const { name, service, caller } = parts.subject
  const subject = caller === undefined ? span(name, service) : call(name, caller, service)
  if ('error' in parts) return failed(subject, parts.error)
  const { self_ms, total_ms, usual_ms } = parts
  return `${slow(subject, self_ms, total_ms)}${usual_ms === undefined ? '' : ` ${usually(usual_ms)}`}`
}
