import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const SOURCES = join(import.meta.dirname, '../../src')

interface Change {
  /** A file of `src/`. */
  readonly file: string
  readonly from: RegExp
  readonly to: string
}

/** A copy of the node program with modified source files, from which nodes can be started. */
export class MutatedProgram implements Disposable {
  readonly #directory = temporaryDirectory('mutated')
  readonly path = join(this.#directory, 'main.mjs')

  /**
   * `place` is a file under `src/` and a line, such as `cluster/storage/log/recovery.ts:255`. Returns undefined if that
   * line does not contain the text to replace. `also` modifies a second file.
   */
  static make(place: string, from: string, to: string, also: Change): MutatedProgram | undefined {
    const [file, number] = place.split(':') as [string, string]
    const lines = readFileSync(join(SOURCES, file), 'utf8').split('\n')
    const at = Number(number) - 1
    if (!lines[at]!.includes(from)) return undefined
    lines[at] = lines[at]!.replace(from, to)
    const before = readFileSync(join(SOURCES, also.file), 'utf8')
    const after = before.replace(also.from, also.to)
    if (after === before) throw new Error(`${also.file} has nothing like ${also.from}`)
    return new MutatedProgram({ [file]: lines.join('\n'), [also.file]: after })
  }

  private constructor(sources: Readonly<Record<string, string>>) {
    const urlOf = (path: string): string => pathToFileURL(join(SOURCES, path)).href
    const byUrl = Object.fromEntries(Object.entries(sources).map(([file, source]) => [urlOf(file), source]))
    // The question mark makes Node load the source files instead of the bundle that tests normally use.
    const program = `
import { registerHooks } from 'node:module'
const sources = ${JSON.stringify(byUrl)}
registerHooks({
  load: (url, context, next) =>
    url in sources ? { format: 'module-typescript', source: sources[url], shortCircuit: true } : next(url, context),
})
await import(${JSON.stringify(`${urlOf('cli/node/main.ts')}?sources`)})
`
    writeFileSync(this.path, program)
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
