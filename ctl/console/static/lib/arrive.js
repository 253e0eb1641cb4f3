// A browser comes from an OAuth 2 provider, with a code in its address or a token in its page. The console takes it from here, under an
// address that has neither, so that they stay out of the browser's history.

const token = document.querySelector('meta[name=access-token]')?.getAttribute('content');
const arrival = token ? { token } : { answer: Object.fromEntries(new URLSearchParams(location.search)) };
sessionStorage.setItem('warren.arrival', JSON.stringify(arrival));
location.replace(new URL('../', import.meta.url));
