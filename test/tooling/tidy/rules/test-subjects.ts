import type { SourceFile } from '../../../support/project/source-file.ts'

const SUPPORT = 'test/support/'
/** It plants bugs, and runs the checks of other subjects against them. */
const MUTANTS = 'test/mutants/'

/** Each block and each engine is a subject, as is every other folder of `test/`. */
const subjectOf = (path: string): string | undefined => /^test\/((blocks|engines)\/)?[^/]+\//.exec(path)?.[0]

/** A test takes its helpers from its own subject, or from `test/support/`. */
export function checkTestSubjects(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.endsWith('.test.ts') || path.startsWith('test/'))
    .filter(({ path }) => !path.startsWith(MUTANTS))
    .flatMap(({ path, imports }) =>
      imports
        .filter(({ from }) => from.endsWith('.ts'))
        .filter(({ from }) => ![undefined, SUPPORT, subjectOf(path)].includes(subjectOf(from)))
        .map(
          ({ from, line }) =>
            `${path}:${line} imports ${from}, which belongs to another subject. Move what both need to ${SUPPORT}.`,
        ),
    )
}
