import { stripTypeScriptTypes } from 'node:module'
import { codeBlocks, compilePrograms, isScript } from '../../support/pages/page.ts'
import type { PageModule } from './released-docs.ts'

const IMPORT = /^import\s(?:[^'"]*\sfrom\s)?\s*['"].*$/gm

/** Names that fragments use without defining them. Any other such name has the type `any`. */
const IMPLIED = {
  dure: `import('dure').Dure`,
  open: `typeof import('dure').open`,
  postgres: `typeof import('dure/engines/postgres').postgres`,
  kafka: `typeof import('dure/engines/kafka').kafka`,
  testDure: `typeof import('dure/testing').testDure`,
  crashTest: `typeof import('dure/testing').crashTest`,
}

export interface TypeProblem {
  /** `LINE,COLUMN` */
  readonly position: string
  /** Such as `TS2304: Cannot find name 'mails'.` */
  readonly message: string
}

/** One syntax error keeps the compiler from checking the types of any file. */
export function parses(code: string): boolean {
  try {
    stripTypeScriptTypes(code)
    return true
  } catch (error) {
    // The compiler accepts syntax that Node cannot run, such as parameter properties.
    return (error as { code?: string }).code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX'
  }
}

/** The TypeScript and JavaScript blocks of a page that have no syntax error, with the lines on which their code begins. */
export function scriptsOf(page: string): { readonly line: number; readonly code: string }[] {
  let end = 0
  return codeBlocks(page).flatMap((block) => {
    const fenced = `\`\`\`${block.language}\n${block.code}`
    const start = page.indexOf(fenced, end)
    end = start + fenced.length
    const line = page.slice(0, start).split('\n').length + 1
    return isScript(block) && parses(block.code) ? [{ line, code: block.code }] : []
  })
}

/**
 * Turns the blocks of a page into one module, in which code keeps its line number. Each block is nested in the scope of
 * the previous one, so it can use earlier names or define them again. The imports move to the end.
 */
export function moduleOf(page: string): string {
  const scripts = scriptsOf(page)
  const lines: string[] = []
  const imports = new Set<string>()
  for (const { line, code } of scripts) {
    while (lines.length < line - 2) lines.push('')
    const body = code.replace(IMPORT, (statement) => {
      imports.add(statement)
      return statement.replace(/.+/g, '')
    })
    const statements = body.replace(/^export default /gm, ';void ').replace(/^(export |#!.*)/gm, '')
    lines.push(';{', ...statements.split('\n'))
  }
  const imported = [...imports].map((statement) => statement.replace(/['"].*/, '')).join()
  const implied = Object.entries(IMPLIED)
    .filter(([name]) => !new RegExp(`\\b${name}\\b`).test(imported))
    .map(([name, type]) => `declare const ${name}: ${type}`)
  return [...lines, '}'.repeat(scripts.length), ...imports, ...implied, 'export {}\n'].join('\n')
}

/** The errors of each module, against the sources of a checkout. All modules share one run of the compiler. */
export async function typeErrorsOf(modules: readonly string[], checkout?: string): Promise<TypeProblem[][]> {
  const files = modules.map((code, at) => [`module-${at}.ts`, code])
  // Its error proves that the compiler got as far as checking types.
  files.push(['canary.ts', `export const count: number = 'one'`])
  const output = await compilePrograms(Object.fromEntries(files), checkout)
  if (!/^canary\.ts\(1,14\): error TS2322/m.test(output))
    throw new Error(`the compiler did not check the types:\n${output}`)
  const errors = modules.map((): TypeProblem[] => [])
  for (const [, at, position, message] of output.matchAll(
    /^module-(\d+)\.ts\((.+?)\): error (.*(?:\n .*)*)/gm,
  ))
    errors[Number(at)]!.push({ position: position!, message: message! })
  return errors
}

/** Describes the errors that a page did not have on its own release, each with its line of code. */
export const newErrors = (
  { path, code, knownErrors }: PageModule,
  errors: readonly TypeProblem[],
): string[] =>
  errors
    .filter(({ position }) => !knownErrors.includes(position))
    .map(({ position, message }) => {
      const line = code.split('\n')[Number.parseInt(position, 10) - 1]!
      return `${path}(${position}): ${message}\n${line.trim()}`
    })
