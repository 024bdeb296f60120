const SHOWN_CHARACTERS_MAX = 500

/** The error for node output that is not a valid message. */
export class MalformedMessage extends Error {
  override readonly name = 'MalformedMessage'
  readonly node: string
  /** The node's output, and the expected format. */
  readonly details: string

  constructor(node: string, wrote: string, expected: string, because: string) {
    const shown =
      wrote.length > SHOWN_CHARACTERS_MAX
        ? `${wrote.slice(0, SHOWN_CHARACTERS_MAX)}… (${wrote.length} characters)`
        : wrote
    super(`${node} wrote an invalid message to stdout: ${because}.`)
    this.details = `  it wrote   ${shown}\n  expected   ${expected}\nWhat is not a message belongs on stderr.`
    this.node = node
  }
}
