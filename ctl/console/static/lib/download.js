// Files that the page gives to the user.

/**
 * @param {string} name
 * @param {BlobPart} content
 */
export function download(name, content) {
  const a = document.createElement('a');
  a.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  a.download = name;
  a.click();
  URL.revokeObjectURL(a.href);
}
