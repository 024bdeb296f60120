// The routes of [file].md: one page for each file outside the site that a page links to.
import { linkedFiles, renderFile } from '../.vitepress/source-pages.ts'

export default {
  paths: () =>
    linkedFiles().map((path) => ({ params: { file: path.replace(/\.md$/, '') }, content: renderFile(path) })),
}
