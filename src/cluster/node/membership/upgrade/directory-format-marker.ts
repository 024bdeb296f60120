import type { Runtime } from '../../../../runtime/runtime.ts'
import { formatForProtocol } from '../../../storage/identity/identity.ts'
import { raiseFormat } from '../../../storage/identity/raise-format.ts'

/**
 * The note in a node's directory that its cluster uses a protocol version which older releases do not know: they must not
 * start on it any more. Made as soon as the version is raised, and looked for at every start.
 *
 * A crash between the two leaves the raise itself in the log, which stops an older release as well.
 */
export class DirectoryFormatMarker {
  readonly #runtime: Runtime
  /** The newest that was asked for. */
  #format = 0
  #isWriting = false
  #isClosed = false
  #whenMade: (() => void) | undefined

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  make(protocolVersion: number): void {
    const format = formatForProtocol(protocolVersion)
    if (this.#isClosed || format <= this.#format) return
    this.#format = format
    if (!this.#isWriting) this.#write()
  }

  /** Calls back once nothing is being written any more. */
  close(done: () => void): void {
    this.#isClosed = true
    if (this.#isWriting) this.#whenMade = done
    else done()
  }

  #write(): void {
    const format = this.#format
    this.#isWriting = true
    raiseFormat(this.#runtime.disk, format, (error) => {
      if (error !== undefined) return this.#runtime.abort(error)
      // The cluster may have gone on to the next version meanwhile.
      if (format < this.#format) return this.#write()
      this.#isWriting = false
      this.#whenMade?.()
    })
  }
}
