import { Writable } from 'node:stream'

/** A stream that keeps what was written to it. */
export class Written extends Writable {
  text = ''
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString()
    done()
  }
}
