import { expect, test } from 'vitest'
import { readVirtualProject } from '../../../support/project/read-project.ts'
import { checkTestSubjects } from './test-subjects.ts'

const check = (files: Record<string, string>): string[] => checkTestSubjects(readVirtualProject(files))

test("a test may not import the helpers of another block, engine or folder, nor may support import a subject's", () => {
  const files = {
    'src/a.test.ts': `import '../test/report/helper.ts'`,
    'test/blocks/saga/a.test.ts': `import '../queue/helper.ts'`,
    'test/engines/etcd/a.test.ts': `import '../postgres/jobs/helper.ts'`,
    'test/pages/a.test.ts': `import '../site/helper.ts'`,
    'test/support/a.ts': `import '../model/helper.ts'`,
  }
  expect(check(files).map((problem) => problem.split(':')[0])).toEqual(Object.keys(files))
})

test('a test may import its own subject, support and the source, and a mutant may import any subject', () => {
  const files = {
    'src/a.test.ts': `import '../test/support/size.ts'`,
    'test/engines/postgres/jobs/a.test.ts': `import '../helper.ts'; import '../../../../src/a.ts'`,
    'test/mutants/model/a.test.ts': `import '../../model/run-seed.ts'`,
    'test/pages/a.test.ts': `import '../support/pages/page.ts'; import 'vitest'`,
  }
  expect(check(files)).toEqual([])
})
