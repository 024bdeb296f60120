import { useData, withBase } from 'vitepress'
import { defineComponent, h } from 'vue'

/** Links to the page in the other language. The switch of VitePress assumes that every page is translated. */
export const LanguageSwitch = defineComponent(() => {
  const { frontmatter, lang } = useData()
  return () => {
    const [other, label, home] =
      lang.value === 'ko' ? ['en', 'English', '/'] : ['ko', '한국어', '/index.ko.html']
    // The page for an unknown address has no front matter of ours.
    const href = withBase(frontmatter.value.otherLanguage ?? home)
    return h('a', { class: 'language-switch', href, lang: other, hreflang: other }, [
      h('span', { class: 'vpi-languages' }),
      label,
    ])
  }
})
