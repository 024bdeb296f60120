import type { Trouble } from '../foundation/trouble.ts'

/** The maximum length of an error message in the webhook's human-readable `text` field. */
const ERROR_CHARACTERS_MAX = 300

export interface CountedTrouble extends Trouble {
  readonly count: number
}

/** The JSON body of a request: `text` for chat services, and `troubles` for programs. */
export const bodyOf = (troubles: readonly CountedTrouble[]): string =>
  JSON.stringify({ text: troubles.map(lineOf).join('\n'), troubles })

function lineOf({ kind, where, error, jobName, count }: CountedTrouble): string {
  const [one, noun] = where.startsWith('queue ') ? ['a job', 'job'] : ['an event', 'event']
  const what = {
    'dead-letter': `dead-lettered ${count === 1 ? one : `${count} ${noun}s`}. Last error`,
    failing: 'has work that keeps failing, and is still being retried. Last error',
    stuck: 'cannot continue without intervention. Last error',
    failed: 'has a permanent error',
    'handler-error': 'has a handler that failed',
    unusual: 'shows unusual activity',
    cluster: 'reports',
  }[kind]
  const job = jobName === undefined ? '' : ` (job \`${escapeMarkup(jobName)}\`)`
  return `Dure: ${where} ${what}${job}: \`${escapeMarkup(error)}\``
}

/**
 * Escapes the characters that chat services such as Slack would interpret as a link, a mention or the end of a
 * quotation.
 */
const escapeMarkup = (text: string): string =>
  text
    .slice(0, ERROR_CHARACTERS_MAX)
    .replace(/[\s`]+/g, ' ')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
