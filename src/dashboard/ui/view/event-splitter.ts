/** Cuts the text of a stream of `jsonEvents` into its events. */
export class EventSplitter<Event> {
  #rest = ''

  /** The events that this text completes. */
  add(text: string): Event[] {
    const parts = (this.#rest + text).split('\n\n')
    this.#rest = parts.pop()!
    return parts.map((part) => JSON.parse(part.slice('data: '.length)))
  }
}
