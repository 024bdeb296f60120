import { onContentUpdated, useRouter } from 'vitepress'
import { onMounted } from 'vue'

/**
 * Redirects links to a section that has moved to another page. Its old page keeps `<a id="old"></a>`, followed by a link
 * to the new place. On GitHub, the reader arrives at that link.
 */
export function useMovedSections(): void {
  const router = useRouter()
  function follow(): void {
    const anchor = document.getElementById(location.hash.slice(1))
    if (!anchor?.matches('a:empty')) return
    const link = anchor.parentElement!.querySelector<HTMLAnchorElement>(`#${CSS.escape(anchor.id)} ~ a[href]`)
    if (link === null) return
    // Replacing the entry lets the Back button skip the old address.
    history.replaceState(history.state, '', link.href)
    void router.go(link.href)
  }
  onContentUpdated(follow)
  onMounted(() => addEventListener('hashchange', follow))
}
