// Lets the search find a flag such as `--data-dir`. In the query syntax, a leading dash excludes a word.
document.querySelector('.md-search__input').addEventListener('input', ({ target }) => {
  target.value = target.value.replace(/(^|\s)--(?=\w)/g, '$1');
});
