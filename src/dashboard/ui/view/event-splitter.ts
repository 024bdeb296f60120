/** Splits the text of a `jsonEvents` stream into events. */
export class EventSplitter<Event> {
  #rest = ''

  /** Returns the events that this chunk completes. */
  add(text: string): Event[] {
    const parts = (this.#rest + text).split('\n\n')
    this.#rest = parts.pop()!
    return parts.map((part) => JSON.parse(part.slice('data: '.length)))
  }
}
