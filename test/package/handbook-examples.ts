import { codeBlocks, isScript, readPage } from '../support/pages/page.ts'

export interface Chapter {
  readonly examples: readonly string[]
  /** The lines of its shell blocks that run `dure`. */
  readonly commands: readonly string[]
}

/** The chapters of the handbook that have code, by file name without the extension. */
export const chapters: Record<string, Chapter> = {}
const contents = await readPage('docs/README.md')
const handbook = contents.slice(contents.indexOf('\n## Handbook'), contents.indexOf('\n## Course'))
for (const [, path, name] of handbook.matchAll(/^\d+\. \[.*?\]\((\w+\/([\w-]+)\.md)\)/gm)) {
  const page = await readPage(`docs/${path}`)
  const examples = codeBlocks(page)
    .filter(isScript)
    .map(({ code }) => code)
  if (examples.length > 0) chapters[name!] = { examples, commands: page.match(/^npx dure .*/gm) ?? [] }
}

export const firstExample = (chapter: string): string => chapters[chapter]!.examples[0]!

/** The program with which a chapter opens, for an application that has its own client. */
export const withoutClient = (program: string): string =>
  program
    .replace(/^(import \{ (open|postgres) \}|const (engine|dure) =|await dure\.close\(\)).*\n/gm, '')
    .replace(/, open(?= \} from 'dure')/, '')

const IMPORT = /^import .*\n/gm

/** Puts an example in a function that returns at once, as an application's setup function does. */
export const inFunction = (code: string): string =>
  `${(code.match(IMPORT) ?? []).join('')}await (async () => {\n${code.replace(IMPORT, '')}})()\n`

/** Replaces the `open` of a program with an example, without repeating the imports that the program has. */
export const replacingOpen = (program: string, code: string): string =>
  program.replace(/^const dure = .*\n/m, () =>
    code.replace(IMPORT, (line) => (program.includes(line) ? '' : line)),
  )
