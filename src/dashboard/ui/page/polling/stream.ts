import { EventSplitter } from '../../../../foundation/text/event-splitter.ts'
import { tokenHeader } from '../access/access-token.ts'

/** A stream counts as dead after this long without data. The server sends an event at least once a second. */
const SILENCE_MS = 4_000

/**
 * Reads the event stream at a URL, unless another tab of this browser is already reading a stream. Reading stops when
 * `take` returns false, when the tab is hidden, or when the stream fails or goes silent. Failures are not reported
 * here; the caller discovers them with its next ordinary request.
 */
export function readSoleStream<Event>(url: string, take: (event: Event) => boolean): void {
  // Skip streaming if the Web Locks API is missing, as it is on pages served from another machine without TLS.
  void navigator.locks
    ?.request('stream', { ifAvailable: true }, (lock) => lock && !document.hidden && read(url, take))
    .catch(() => undefined)
}

async function read<Event>(url: string, take: (event: Event) => boolean): Promise<void> {
  const ending = new AbortController()
  const { signal } = ending
  const end = (): void => ending.abort()
  let silence = setTimeout(end, SILENCE_MS)
  document.addEventListener('visibilitychange', end, { signal })
  try {
    const headers = { ...tokenHeader(), accept: 'text/event-stream' }
    const response = await fetch(url, { signal, cache: 'no-store', headers })
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
    const splitter = new EventSplitter<Event>()
    for (let text = await reader.read(); !text.done; text = await reader.read()) {
      clearTimeout(silence)
      silence = setTimeout(end, SILENCE_MS)
      if (!splitter.add(text.value).every(take)) return
    }
  } finally {
    clearTimeout(silence)
    end()
  }
}
