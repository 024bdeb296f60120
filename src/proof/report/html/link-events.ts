import { type Html, html } from './html.ts'

/**
 * Matches references to history events in a checker's explanation, such as `event 12`, `Operation 8`, `calls 3, 4 and
 * 17` or `acknowledged at 32`.
 */
const mentions =
  /\b(?:(?:operation|event|call|transaction)s?|acknowledged at) \d+(?:(?:, (?:and )?| and )\d+\b)*/gi

/**
 * Turns the event numbers in a checker's explanation into links to their operations. `callOf` maps a call or completion
 * event to its operation's call event.
 */
export function linkEvents(text: string, callOf: (event: number) => number | undefined): Html {
  const parts: (Html | string)[] = []
  let end = 0
  for (const match of text.matchAll(mentions)) {
    parts.push(text.slice(end, match.index), linkNumbers(match[0], callOf))
    end = match.index + match[0].length
  }
  return html`${parts}${text.slice(end)}`
}

function linkNumbers(text: string, callOf: (event: number) => number | undefined): Html {
  const parts = text.split(/(\d+)/).map((part, i) => {
    const call = i % 2 === 1 ? callOf(Number(part)) : undefined
    return call === undefined ? part : html`<a href="#op-${call}">${part}</a>`
  })
  return html`${parts}`
}
