// Tells VitePress which pages are Korean, and has the Korean labels of its theme.
import type { DefaultTheme } from 'vitepress'

/**
 * The key of the Korean locale. VitePress expects the name of a folder, and tests the regular expression `/KEY/` against
 * a page's path without its extension. This key matches the suffix instead; its second alternative absorbs the closing slash.
 * Moving the pages to /ko/ with `rewrites` would change their addresses, and VitePress 1.6 would index them as English.
 */
export const KOREAN_LOCALE = '.*[.]ko$|$'

export const koreanLabels: DefaultTheme.Config = {
  outline: { level: [2, 3], label: '이 페이지의 내용' },
  docFooter: { prev: '이전 페이지', next: '다음 페이지' },
  sidebarMenuLabel: '메뉴',
  returnToTopLabel: '맨 위로',
  skipToContentLabel: '본문으로 건너뛰기',
  darkModeSwitchLabel: '화면 테마',
  lightModeSwitchTitle: '밝은 테마로 전환',
  darkModeSwitchTitle: '어두운 테마로 전환',
}

export const koreanSearchLabels: NonNullable<DefaultTheme.LocalSearchOptions['translations']> = {
  button: { buttonText: '검색', buttonAriaLabel: '검색' },
  modal: {
    displayDetails: '자세히 보기',
    resetButtonTitle: '검색어 지우기',
    backButtonTitle: '검색 닫기',
    // Each language has its own index. The query follows this text.
    noResultsText: '영문 문서는 영문 페이지에서 검색하세요. 한국어 문서에는 검색 결과가 없습니다:',
    footer: {
      selectText: '선택',
      selectKeyAriaLabel: 'Enter 키',
      navigateText: '이동',
      navigateUpKeyAriaLabel: '위쪽 화살표 키',
      navigateDownKeyAriaLabel: '아래쪽 화살표 키',
      closeText: '닫기',
      closeKeyAriaLabel: 'Esc 키',
    },
  },
}
